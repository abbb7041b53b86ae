// The packed package in projects outside the checkout, and the manual's deployment.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, test as untimed } from 'node:test';
import { promisify } from 'node:util';
import { build, createServer } from 'vite';
import * as around from '../tools/services.js';
import { cleanUp, launch, PATIENCE, python, shows, visit } from './browser.js';

const test = (name, body) => untimed(name, { timeout: 2 * PATIENCE }, body);
const root = join(around.scratch, 'project');
const read = (path) => readFileSync(join(around.ROOT, path), 'utf8');
const write = (name, text) => writeFileSync(join(root, name), text) ?? join(root, name);
Object.assign(process.env, {
  PATH: `${join(root, 'node_modules/.bin')}:${join(around.ROOT, 'bindings/web/node_modules/.bin')}:${process.env.PATH}`,
  NEXT_TELEMETRY_DISABLED: '1',
  npm_config_audit: 'false',
  npm_config_update_notifier: 'false',
});
const run = (command) =>
  promisify(execFile)('sh', ['-ec', command], { cwd: root }).then(
    ({ stdout }) => stdout.trim(),
    (error) => assert.fail(`${error.message}${error.stdout}`),
  );

cpSync(join(around.ROOT, 'bindings/web/tests/projects'), root, { recursive: true });
await run(`npm install --prefer-offline --ignore-scripts "./$(npm pack --silent '${around.PACKAGE}')"`);

const [tls, services] = [around.certificate(), await around.startServices('--rate', '100000', '--behind-proxy')];
const browser = await launch(tls);
afterEach(cleanUp);
after(() => browser.close());

const manual = read('docs/languages/browser.md');
const program = /```js\n(.*?)```/s.exec(manual)[1].replace('60_000', PATIENCE);
write('options.json', JSON.stringify(services.options));
write('app.js', program.replace(/start\(.*\)/, `start(${JSON.stringify(services.options)})`));
write('index.html', '<script type="module" src="app.js"></script>');

/** The page at this URL has to greet a native member. */
async function greets(url, member) {
  member ??= await python(services);
  const page = await visit(browser, `${url}#${member.plainTicket}`);
  assert.equal(await member('receive()'), 'hello');
  return page;
}

test("the types fit the DOM, and need none of Node.js's", () =>
  run('tsc --noEmit --strict --target es2022 --module esnext --moduleResolution bundler --lib es2022,dom --types "" types.ts'));

test("the manual's program runs under Vite: its development server, a build below a path, and an import on the server", async () => {
  const server = await (await createServer({ root, logLevel: 'error', server: { host: '127.0.0.1' } })).listen();
  await greets(server.resolvedUrls.local[0]);
  const { Node, Ticket } = await server.ssrLoadModule(write('server.js', "export * from 'dtt-web';"));
  assert.equal(Ticket.create('Club').name, 'Club');
  await assert.rejects(Node.start(), { code: 'DTT_UNSUPPORTED' });
  await server.close();
  // The development server has set it.
  delete process.env.NODE_ENV;
  await build({ root, logLevel: 'error', base: '/chat/', build: { outDir: 'vite/chat' } });
  await greets(`${await around.serve(join(root, 'vite'))}chat/`);
});

test("the last release's program runs", async () => {
  const [version] = read('tests/released/releases.txt').trim().split('\n').at(-1).split(' ');
  const released = read(`tests/released/${version}/browser/docs_languages_browser_1.js`).replace('60_000', PATIENCE);
  write('released.js', released.replace(/start\(.*\)/, `start(${JSON.stringify(services.options)})`));
  write('released.html', '<script type="module" src="released.js"></script>');
  const server = await (await createServer({ root, logLevel: 'error', server: { host: '127.0.0.1' } })).listen();
  await greets(`${server.resolvedUrls.local[0]}released.html`);
  await server.close();
});

test('Next.js renders a page on the server, and runs it in the browser', async () => {
  await run('NODE_ENV=production next build');
  const port = await around.freePort();
  const server = around.start('next', 'start', root, '--hostname', '127.0.0.1', '--port', port);
  await around.listening(server, port);
  assert.match(await (await fetch(`http://127.0.0.1:${port}`)).text(), /<p>Rendered<\/p>/);
  await shows(await greets(`http://127.0.0.1:${port}/`), 'p', 'Rendered');
  server.kill('SIGKILL');
});

test("the manual's commands for esbuild make a classic script and a module that run", async () => {
  const [, commands] = /```sh\n(esbuild .*?)```/s.exec(manual);
  // A classic script has no `await` at its top level.
  const module = readFileSync(join(root, 'app.js'), 'utf8');
  const classic = `${module.replace('\n', '\n(async () => {')}})();`;
  for (const [format, type, source] of [
    ['', '', classic],
    [' --format=esm', 'module', module],
  ]) {
    write('app.js', source);
    await run(commands.replace('--bundle', `--bundle${format}`));
    write('public/index.html', `<script type="${type}" src="js/app.js"></script>`);
    await greets(await around.serve(join(root, 'public')));
  }
});

/** One of the deployment's files, with this test's addresses and paths. */
function adapted(name, replacements) {
  let text = read(`examples/web/deploy/${name}`);
  for (const [from, to] of Object.entries(replacements)) {
    assert.ok(text.includes(from), `${name} has no ${from}`);
    text = text.replace(from, to);
  }
  return text;
}

const proxies = {
  Caddy(port, common) {
    const site = adapted('Caddyfile', {
      ...common,
      'example.org {': `https://127.0.0.1:${port} {\nbind 127.0.0.1\ntls ${tls.cert} ${tls.key}`,
    });
    const file = write('Caddyfile', `{\nadmin off\nauto_https off\nlog {\nlevel ERROR\n}\n}\n${site}`);
    return around.start('env', `XDG_CONFIG_HOME=${root}`, `XDG_DATA_HOME=${root}`, 'caddy', 'run', '--config', file);
  },
  nginx(port, common) {
    const site = adapted('nginx.conf', {
      ...common,
      'listen 443': `listen 127.0.0.1:${port}`,
      '/etc/letsencrypt/live/example.org/fullchain.pem': tls.cert,
      '/etc/letsencrypt/live/example.org/privkey.pem': tls.key,
    });
    const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`).join('');
    const types = 'types { text/html html; application/javascript js; application/wasm wasm; }';
    const file = write(
      'nginx.conf',
      `daemon off; master_process off; pid pid; events {} http { access_log off; ${folders} ${types}\n${site} }`,
    );
    return around.start('nginx', '-e', 'stderr', '-p', root, '-c', file);
  },
};

for (const [name, startProxy] of Object.entries(proxies)) {
  test(`${name} puts page, relay and gateway behind one certificate`, async () => {
    const [www, relayPort] = [join(root, `www-${name}`), await around.freePort()];
    mkdirSync(www);
    cpSync(join(root, 'node_modules/dtt-web/dist'), join(www, 'dtt-web'), { recursive: true });
    // Without address lookups, nothing leaves this machine.
    const script = program.replace("'dtt-web'", "'./dtt-web/index.js'").replace('start({', "start({ addressLookups: 'disabled',");
    writeFileSync(join(www, 'index.html'), `<script type="module">${script}</script>`);
    const relay = write('relay.toml', adapted('relay.toml', { 3340: relayPort }));
    await around.listening(around.start('env', 'RUST_LOG=off', 'iroh-relay', '--config-path', relay), relayPort);
    const port = await around.freePort();
    await around.listening(
      startProxy(port, { '/srv/www': www, ':3340': `:${relayPort}`, '127.0.0.1:8470': new URL(services.options.gateway).host }),
      port,
    );

    const url = `https://127.0.0.1:${port}`;
    const page = await greets(`${url}/`, await python(services, `relays=${url}\nca_file=${tls.cert}`));
    const engine = await page.evaluate(() =>
      performance
        .getEntriesByType('resource')
        .find((it) => it.name.endsWith('.wasm'))
        .toJSON(),
    );
    assert.ok(engine.encodedBodySize < engine.decodedBodySize, 'the engine is compressed');
  });
}
