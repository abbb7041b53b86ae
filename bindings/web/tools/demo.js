// `make demo-web`: the chat of examples/web, with everything that it needs on this machine.

import { join } from 'node:path';
import { ROOT, serve, startServices } from './services.js';

const { member, options } = await startServices();
const ticket = await member('examples/web/greeter.py').line();
console.log(`${await serve(join(ROOT, 'examples/web'), options)}#${ticket}`);
console.log('Open this address in two tabs. Ctrl-C ends the demo.');
