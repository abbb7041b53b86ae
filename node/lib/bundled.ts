// This file imports nothing and is loaded first: in a bundle that is an ES module, the first `require` of a built-in module would fail.

export const BUNDLED =
  'dtt has a native library and cannot be bundled: mark it as external (esbuild: --external:dtt), and ship node_modules/dtt* with the bundle';

if (typeof __dirname === 'undefined') throw new Error(BUNDLED);
