// Runs Node.js's driver of the conformance suite in a page. Vite builds it with the package as npm installs it.

import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { build } from 'vite';
import { PACKAGE, ROOT, scratch, serve, startServices } from '../tools/services.js';
import { launch, PAGE } from './browser.js';

cpSync(PACKAGE, join(scratch, 'node_modules/dtt-web'), { recursive: true });
cpSync(join(ROOT, 'tests/conformance/drivers/driver.ts'), join(scratch, 'driver.ts'));
cpSync(join(PAGE, 'like-node.js'), join(scratch, 'like-node.js'));
writeFileSync(join(scratch, 'index.html'), '<script type="module" src="./driver.ts"></script>');
const alias = { dtt: '/like-node.js', 'node:readline': '/like-node.js', buffer: join(ROOT, 'bindings/web/node_modules/buffer') };
await build({ root: scratch, logLevel: 'error', resolve: { alias } });

const { options } = await startServices('--rate', '100000');
const browser = await launch();
const page = await browser.newPage();
const [input, lines] = [createInterface({ input: process.stdin }), []];
let wake = () => {};
input.on('line', (line) => lines.push(line) && wake());
input.on('close', () => browser.close().then(() => process.exit(0)));
page.on('pageerror', (error) => {
  console.error(error);
  process.exit(1);
});
await page.exposeFunction('write', (text) => process.stdout.write(text));
await page.exposeFunction('read', async () => {
  if (lines.length === 0)
    await new Promise((resolve) => {
      wake = resolve;
    });
  return lines.splice(0);
});
await page.goto(await serve(join(scratch, 'dist'), options), { timeout: 0 });
