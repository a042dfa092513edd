/** Local reads with real threads and LMDB. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { Skein, type Client } from '../../../index.ts'
import { startThread } from '../../../platform/world/node/index.ts'

type Account = { readonly bank: string; readonly balance: number; readonly padding: string }

const ACCOUNTS = 20
const LIBRARY = new URL('../../../index.js', import.meta.url).href
const OFTEN = { checkpointBytes: 65_536 } as const

function directoryFor(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-local-reads-'))
  t.after(() => rmSync(directory, { recursive: true }))
  return directory
}

const start = async (directory: string) =>
  Skein.start({ dataDirectory: join(directory, 'data'), listen: '127.0.0.1:0', tuning: OFTEN })

/** Only a local read can settle without a turn of the event loop. */
async function isLocal(read: () => Promise<unknown>): Promise<boolean> {
  await nextTurn()
  let isSettled = false
  const reading = read().then(() => (isSettled = true))
  for (let microtasks = 0; microtasks < 100; microtasks++) await Promise.resolve()
  const wasSettled = isSettled
  await reading
  return wasSettled
}

async function makeLocal(client: Client): Promise<void> {
  while (!(await isLocal(async () => client.get('probe'))));
}

const engineFiles = (directory: string): readonly string[] =>
  readdirSync(join(directory, 'data', 'engine')).map((name) => join(directory, 'data', 'engine', name))

test('local reads see whole, current writes beside checkpoints, compactions and defragmentations', async (t) => {
  const directory = directoryFor(t)
  await using server = await start(directory)
  const { client } = server
  const accounts = client.with<Account>({ prefix: 'accounts/' })
  const byBank = accounts.index(['bank', 'balance'])
  let acknowledged = 0
  // Each write moves all accounts to the next balance. One is so large that LMDB returns a view of its map.
  const write = async (balance: number): Promise<number> => {
    const puts = Array.from({ length: ACCOUNTS }, (_, n) =>
      accounts.op.put(`${n}`, { bank: 'b', balance, padding: 'x'.repeat(n === 0 ? 40_000 : 100) }),
    )
    const { revision } = await client
      .txn()
      .do(...puts)
      .commit()
    acknowledged = balance
    return revision
  }
  await write(0)
  await byBank.build()
  const balancesOf = ({ entries }: { entries: readonly { value: Account }[] }) =>
    entries.map(({ value }) => value.balance)
  const reads: readonly (() => Promise<readonly (number | undefined)[]>)[] = [
    async () => balancesOf(await accounts.page({ limit: 50 })),
    async () => balancesOf(await byBank.where({ bank: 'b' }).page({ limit: 50, reverse: true })),
    async () =>
      client.transact(async (tx) => {
        const balances: (number | undefined)[] = []
        for (let n = 0; n < ACCOUNTS; n++) balances.push((await tx.get(accounts, `${n}`))?.balance)
        return balances
      }),
  ]
  const over = new AbortController()
  let onLocal = (): void => undefined
  const untilLocal = async (): Promise<void> => new Promise((resolve) => (onLocal = resolve))
  const check = async (): Promise<void> => {
    for (let turn = 0; !over.signal.aborted; turn++) {
      const least = acknowledged
      const balances = (await reads[turn % reads.length]?.()) ?? []
      assert.deepEqual(
        balances,
        Array.from({ length: ACCOUNTS }, () => balances[0]),
      )
      assert.ok((balances[0] ?? -1) >= least, `${balances[0]} after ${least}`)
      assert.equal(await byBank.where({ bank: 'b' }).count(), ACCOUNTS)
      if (await isLocal(async () => client.get('probe'))) onLocal()
    }
  }
  const change = async (): Promise<void> => {
    // The file's names alternate, so the third has that of the first.
    for (let round = 0; round < 3; round++) {
      await untilLocal()
      for (let left = 40; left > 0; left--) await write(acknowledged + 1)
      await client.compact(await write(acknowledged + 1), { physical: true, timeoutMs: 60_000 })
      await client.maintenance.defragment(server.address, { timeoutMs: 60_000 })
    }
    await untilLocal()
  }
  await Promise.all([check(), change()].map(async (loop) => loop.finally(() => over.abort())))
  const mapped = process.platform === 'linux' ? readFileSync('/proc/self/maps', 'utf8').split('\n') : []
  assert.deepEqual(
    mapped.filter((line) => line.includes(directory) && line.endsWith('(deleted)')),
    [],
  )
  await server.stop()
  assert.deepEqual(
    engineFiles(directory).filter((file) => file.endsWith('-lock')),
    [],
  )
})

test('a loop of local reads lets timers run', async (t) => {
  await using server = await start(directoryFor(t))
  await makeLocal(server.client)
  const timer = { hasFired: false }
  void sleep(5).then(() => (timer.hasFired = true))
  let reads = 0
  while (!timer.hasFired && ++reads < 2_000_000) await server.client.get('key')
  assert.ok(timer.hasFired)
})

test('an application that blocks after a local read does not make the database grow', async (t) => {
  const directory = directoryFor(t)
  await using server = await start(directory)
  const writer = `import { Skein } from '${LIBRARY}'
    const client = Skein.connect({ endpoints: ['${server.address}'], timeoutMs: 60_000 })
    for (let left = 60; left > 0; left--)
      await client.compact((await client.put('large', new Uint8Array(500_000))).revision, { physical: true })
    client.close()`
  // The last read is in the same turn as the block, so no timer of the library has ended its transaction.
  await makeLocal(server.client)
  assert.equal(spawnSync(process.execPath, ['--input-type=module', '-e', writer], { stdio: 'inherit' }).status, 0)
  const sizeBytes = engineFiles(directory).reduce((sum, file) => sum + statSync(file).size, 0)
  assert.ok(sizeBytes < 15_000_000, `${sizeBytes} bytes`)
})

test('what a local read has shown survives a kill', async (t) => {
  const directory = directoryFor(t)
  const application = `import { writeSync } from 'node:fs'
    import { Skein } from '${LIBRARY}'
    const server = await Skein.start(${JSON.stringify({ dataDirectory: join(directory, 'data'), listen: '127.0.0.1:0', tuning: OFTEN })})
    const counter = server.client.with({})
    const first = (await counter.get('n'))?.value ?? 0
    writeSync(1, first + ' ')
    void (async () => { for (let n = first + 1; ; n++) await counter.put('n', n) })()
    for (let inRow = 0; ; inRow++) {
      if (inRow === 0) setImmediate(() => (inRow = -1))
      const seen = (await counter.get('n'))?.value
      if (seen > first + 50 && inRow > 2) { writeSync(1, String(seen)); process.kill(process.pid, 'SIGKILL') }
    }`
  const module = join(directory, 'application.mjs')
  writeFileSync(module, application)
  let shown = 0
  for (let kills = 0; kills < 3; kills++) {
    const child = spawn(process.execPath, [module], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    let output = ''
    child.stdout.on('data', (bytes: Buffer) => (output += String(bytes)))
    assert.equal((await once(child, 'close'))[1], 'SIGKILL')
    const [found = -1, last = 0] = output.split(' ').map(Number)
    assert.ok(found >= shown && last > found, `${output} after ${shown}`)
    shown = last
  }
})

test('a thread that is terminated, as for lack of memory, is known to have stopped without a turn of the event loop', async (t) => {
  const module = join(directoryFor(t), 'thread.mjs')
  const threads = new URL('../../../platform/world/node/threads.js', import.meta.url).href
  writeFileSync(
    module,
    `import { insideThread } from '${threads}'
    const port = insideThread()
    port.onMessage(() => process.exit())
    setTimeout(() => port.send('idle'), 20)`,
  )
  let onIdle = (): void => undefined
  const idle = new Promise<void>((resolve) => (onIdle = resolve))
  const thread = startThread(pathToFileURL(module), undefined, { onMessage: () => onIdle(), onEnd: () => undefined })
  await idle
  assert.equal(thread.isRunning(), true)
  thread.send('go')
  const sleeper = new Int32Array(new SharedArrayBuffer(4))
  for (let polls = 0; polls < 6_000 && thread.isRunning(); polls++) Atomics.wait(sleeper, 0, 0, 10)
  assert.equal(thread.isRunning(), false)
  await thread.end()
})
