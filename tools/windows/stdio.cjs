// For `node --require` under Wine, where Node.js cannot open a Unix pipe as a stream. It can read and write one like a file.
const { createReadStream, writeSync } = require('node:fs');
const { Writable } = require('node:stream');

const output = (fd) =>
  new Writable({
    write(chunk, _encoding, done) {
      writeSync(fd, chunk);
      done();
    },
  });
for (const [name, value] of Object.entries({ stdin: createReadStream('', { fd: 0 }), stdout: output(1), stderr: output(2) })) {
  Object.defineProperty(process, name, { value });
}
