/** Tests the console of an application that imports `skein`, and whose server runs in a worker thread. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../../src/ops/node/index.ts'
import { repository } from '../architecture/sources.ts'

const APPLICATION = `
import('skein').then(async ({ Skein }) => {
  const server = await Skein.start({ dataDirectory: process.argv[1], listen: '127.0.0.1:0', thread: true })
  const page = await fetch('http://' + server.address + '/console/')
  console.log(page.status, page.headers.get('content-type'))
  await server.stop()
})
`

test('an application serves the console from its server’s thread', async (t) => {
  const data = temporaryDirectory('skein-console-')
  t.after(data.remove)
  // Inside the package, Node.js finds it by its own name.
  const options = { cwd: repository() }
  const { stdout } = await promisify(execFile)(process.execPath, ['--eval', APPLICATION, data.path], options)
  assert.match(stdout, /^200 text\/html/)
})
