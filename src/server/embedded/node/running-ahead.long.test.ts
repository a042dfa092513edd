/** Kills a real process inside a WAL write that it has run ahead of. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { codecs, Skein } from '../../../index.ts'
import { diskSpaceOf } from '../../../platform/world/node/index.ts'

const LIBRARY = new URL('../../../index.js', import.meta.url).href
/** Longer than the delay of a status. A leak needs this time to show; a correct server does not depend on it. */
const STALL_MS = 400

/**
 * Runs in the WAL's thread. Without O_DSYNC every disk is fast enough to run ahead, and SIGKILL loses no finished write.
 * Of the counter's writes that hold a ticket, one is only slow, and a later one never happens.
 */
const SLOW_WRITES = `
const { openSync, writevSync } = fs
fs.openSync = (path, flags, mode) => openSync(path, typeof flags === 'number' ? flags & ~fs.constants.O_DSYNC : flags, mode)
const serveSlot = serve
let tickets
serve = (memory, ...rest) => serveSlot(((tickets = memory.tickets), memory), ...rest)
let writesAhead = 0
fs.writevSync = (fd, parts, offset) => {
  const isAhead = tickets[0] !== tickets[1] && Buffer.from(parts[0]).includes('counter')
  if (isAhead && ++writesAhead % 40 === 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${STALL_MS})
  if (writesAhead === 80) {
    process.kill(process.pid, 'SIGKILL')
    for (;;);
  }
  return writevSync(fd, parts, offset)
}`

const PRELOAD = `
const threads = require('node:worker_threads')
threads.Worker = class extends threads.Worker {
  constructor(program, options) {
    super(options.eval && program.includes('writev') ? program + ${JSON.stringify(SLOW_WRITES)} : program, options)
  }
}
require('node:module').syncBuiltinESMExports()`

/** Prints the highest value that each exit has shown. The value of `status` is a revision. */
const APPLICATION = `
import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { codecs, Skein } from '${LIBRARY}'
const [dataDirectory, writer] = process.argv.slice(2)
const server = await Skein.start({ dataDirectory, listen: '127.0.0.1:0', tuning: { checkpointDelayMs: writer === 'TCP' ? 100 : 60_000 } })
await server.ready({ featureLevel: true })
const highest = {}
const show = (exit, value) => Number(value) > (highest[exit] ?? 0) && writeSync(1, exit + '=' + (highest[exit] = Number(value)) + '\\n')
// Only the exact address of the listener leads through shared memory.
const remote = Skein.connect({ endpoints: ['localhost:' + server.address.split(':')[1]] })
const clients = { memory: server.client, TCP: remote }
const poll = async (exit, read) => { for (; ; await sleep(5)) show(exit, await read()) }
const follow = async (exit, watch) => { for await (const { events } of watch) show(exit, events.at(-1)?.entry.value) }
for (const [way, client] of Object.entries(clients)) {
  const texts = client.with({ codec: codecs.text })
  void poll('get by ' + way, async () => (await texts.get('counter'))?.value)
  void follow('watch by ' + way, texts.watch({ key: 'counter' }))
}
void poll('status', () => server.status().revision)
const client = clients[writer]
for (let n = Number((await client.with({ codec: codecs.text }).get('counter'))?.value ?? 0) + 1; ; n++) {
  await sleep(2)
  show('sent', n)
  await client.with({ codec: codecs.text }).put('counter', String(n))
  show('put', n)
}`

const EXITS = ['put', 'get by memory', 'get by TCP', 'watch by memory', 'watch by TCP']

const skip = (await diskSpaceOf(tmpdir()))?.overwritesInPlace === true ? false : 'no server runs ahead on this disk'

test('a process that is killed inside a write has shown nothing that it lacks afterwards', { skip }, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-running-ahead-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const [preload, application, dataDirectory] = ['slow.cjs', 'application.mjs', 'data'].map((name) =>
    join(directory, name),
  ) as [string, string, string]
  writeFileSync(preload, PRELOAD)
  writeFileSync(application, APPLICATION)
  for (const writer of ['memory', 'TCP']) {
    const command = ['--require', preload, application, dataDirectory, writer]
    const { stdout, stderr, signal } = spawnSync(process.execPath, command, { encoding: 'utf8', timeout: 120_000 })
    assert.equal(signal, 'SIGKILL', stderr)
    const shown = new Map(Array.from(stdout.matchAll(/^(.+)=(\d+)$/gm), ([, exit, value]) => [exit, Number(value)]))

    await using server = await Skein.start({ dataDirectory, listen: '127.0.0.1:0' })
    const stored = Number((await server.client.with({ codec: codecs.text }).get('counter'))?.value)
    const { header } = await server.client.range({ key: 'counter' })
    const context = `stored ${stored} at ${header?.revision}, shown ${JSON.stringify([...shown])}`
    assert.equal(shown.get('sent'), stored + 1, `the last write is lost: ${context}`)
    for (const exit of EXITS) assert.ok((shown.get(exit) ?? Infinity) <= stored, `${exit}: ${context}`)
    assert.ok((shown.get('status') ?? Infinity) <= (header?.revision ?? 0), `status: ${context}`)
  }
})
