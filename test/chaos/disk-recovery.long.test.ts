/**
 * Random features fill a real small disk. The application then does what the warning says, through restarts, and the
 * store must recover without an operator. Mounting the tmpfs needs privileges.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Skein, SkeinError, type Client, type EmbeddedServer } from '../../src/index.ts'
import { checkCases, type Dice, type Reach } from '../../src/platform/base/cases.testkit.ts'
import { isStoreFull } from '../../src/platform/base/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { chooseFillers, type Filler } from './disk-fillers.testkit.ts'
import { mountTmpfs, run, unmountable, until } from './tmpfs.testkit.ts'

const AT_ONCE = 8
const REFILL = 'x'.repeat(3_000)

/** Resolves with false if the store is full. A write that has waited too long for room is repeated. */
async function isTaken(write: () => Promise<unknown>): Promise<boolean> {
  for (;;)
    try {
      await write()
      return true
    } catch (error) {
      if (isStoreFull(error)) return false
      if (!(error instanceof SkeinError && error.retryable)) throw error
    }
}

async function fill(client: Client, fillers: readonly Filler[]): Promise<void> {
  for (let first = 0; ; first += AT_ONCE) {
    const writes = fillers.flatMap(({ write }) =>
      Array.from({ length: AT_ONCE }, async (_, i) => isTaken(async () => write(client, first + i))),
    )
    if ((await Promise.all(writes)).includes(false)) return
  }
}

/** Reads must keep working while data is deleted (DISK-5). */
async function freeWhileReading(client: Client, fillers: readonly Filler[], signal: AbortSignal): Promise<void> {
  const freed = new AbortController()
  const read = async (): Promise<void> => {
    for (; !freed.signal.aborted && !signal.aborted; await sleep(200))
      assert.ok((await client.get('settings', { timeoutMs: 30_000 })) !== undefined)
  }
  const freeing = Promise.all(fillers.map(async ({ free }) => free(client, signal))).finally(() => freed.abort())
  await Promise.all([freeing, read()])
}

async function fillAndRecover(directory: string, sizeMib: number, dice: Dice, reach: Reach): Promise<void> {
  const fillers = chooseFillers(dice)
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const warnings: unknown[] = []
  let server: EmbeddedServer | undefined
  const restart = async (): Promise<Client> => {
    await server?.stop()
    server = await Skein.start(
      { dataDirectory: join(directory, 'data'), listen, client: { timeoutMs: 60_000 } },
      (event) => {
        if (event.type === 'warning') warnings.push(event.code)
      },
    )
    const { client } = server
    for (const { setUp } of fillers) await server.setUp(async () => setUp?.(client), { timeoutMs: 30_000 })
    return client
  }
  try {
    let client = await restart()
    await client.put('settings', 'kept')
    await fill(client, fillers)
    await until('the warning', () => warnings.includes('disk-full'))
    if (dice.chance(0.5)) {
      reach('a start on a full disk')
      client = await restart()
    }
    if (dice.chance(0.5)) {
      reach('a restart while data is deleted')
      const stopping = new AbortController()
      const interrupted = freeWhileReading(client, fillers, stopping.signal).catch((error: unknown) => {
        if (!stopping.signal.aborted) throw error
      })
      await Promise.race([interrupted, sleep(dice.between(50, 1_500))])
      stopping.abort()
      client = await restart()
      await interrupted
    }
    await freeWhileReading(client, fillers, new AbortController().signal)
    // A third of the disk, so that a store with a sliver of room does not pass.
    for (let batch = 0; batch * 25 * REFILL.length < (sizeMib * 2 ** 20) / 3; batch++) {
      const put = (_: unknown, i: number) => client.with({ prefix: `again/${batch}/` }).op.put(`${i}`, REFILL)
      await until('writes resume', async () =>
        isTaken(async () =>
          client
            .txn()
            .do(...Array.from({ length: 25 }, put))
            .commit(),
        ),
      )
    }
    await until('a large write resumes', async () => isTaken(async () => client.put('large', new Uint8Array(100_000))))
    assert.deepEqual(await server?.readiness(), { isReady: true })
    assert.ok(!warnings.includes('server-log'), 'no write has met ENOSPC')
  } finally {
    await server?.stop()
  }
}

test(
  'a disk that random features have filled recovers once they delete their data',
  { skip: unmountable() },
  async () => {
    const reaches = ['a start on a full disk', 'a restart while data is deleted']
    await checkCases({ word: 'disk-recovery', count: 3, reaches }, async (dice, reach) => {
      const directory = mkdtempSync(join(tmpdir(), 'skein-recovery-'))
      const sizeMib = dice.pick(64, 64, 96)
      assert.ok(mountTmpfs(directory, sizeMib))
      try {
        await fillAndRecover(directory, sizeMib, dice, reach)
      } finally {
        run('umount', ['-l', directory])
        rmSync(directory, { recursive: true, force: true })
      }
    })
  },
)
