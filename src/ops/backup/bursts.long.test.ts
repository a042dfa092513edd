/** Every backup command outlasts a burst of errors from its bucket, whichever request it begins with. */
import assert from 'node:assert/strict'
import { backUp, openRestore } from '../../lab/index.ts'
import { restoreBucket, restoreOneSpace } from '../restore/index.ts'
import { operatorTest, type Operator } from '../restore/operator.testkit.ts'
import { checkTarget, listSnapshots, openBucket, prune, withDeadlines, type BackupContext } from './index.ts'
import { errorOf, MemoryS3 } from './memory-s3.testkit.ts'

const BURST_MS = 100_000

async function runCommands(operator: Operator, conditions: 'known' | 'ignored'): Promise<void> {
  const { it, client, context: local } = operator
  const { world } = it.simulation.process('command')
  const machine = { world, client, options: { endpoints: it.cluster.endpoints } }
  await client.spaces.create('app')
  await client.buckets.create('photos')
  await client.bucket('photos').put('cat', new Uint8Array(300_000).fill(1))
  const s3 = new MemoryS3()
  const config = { world, send: s3.send, host: 's3.example', bucket: 'backups', prefix: '' }
  const open = (): BackupContext => ({
    ...local,
    world,
    target: withDeadlines(world, openBucket({ ...config, signer: { id: 'a', secret: 'b' } })),
  })
  /** Runs `command` from the same files for each of its requests, and last without a burst. */
  const atEachRequest = async (command: (context: BackupContext) => Promise<void>): Promise<void> => {
    const files = new Map(s3.files)
    for (let first = 1, hasBegun = true; hasBegun; first++) {
      s3.files.clear()
      for (const [name, bytes] of files) s3.files.set(name, bytes)
      s3.requests.length = 0
      let endMs = 0
      s3.quirks = {
        conditions,
        before(_, count) {
          if (count === first) endMs = it.simulation.nowMs + BURST_MS
          return it.simulation.nowMs < endMs ? errorOf(503, 'SlowDown') : undefined
        },
      }
      await command(open()).catch((error: unknown) => {
        const { method, path } = s3.requests[first - 1] ?? {}
        assert.fail(`a burst from ${method} ${path}: ${String(error)}`)
      })
      hasBegun = endMs > 0
    }
    s3.quirks = { conditions }
  }

  await atEachRequest(async (context) => {
    await backUp(machine, context)
    assert.equal((await listSnapshots(context)).length, 1)
  })
  await client.space('app').put('key', 'value')
  const { name } = await backUp(machine, open())
  await atEachRequest(async (context) => {
    await prune(context, { beforeMs: world.clock.wallMs(), owner: 'test' })
    assert.deepEqual(await listSnapshots(context), [name])
  })
  // The other commands write nothing.
  if (conditions === 'ignored') return
  await atEachRequest(async (context) => assert.deepEqual((await checkTarget(context)).damage, []))
  await atEachRequest(async (context) => {
    await client.spaces.delete('app')
    await client.bucket('photos').delete('cat')
    const restore = await openRestore(machine, context, name)
    await restoreOneSpace(restore, 'app')
    const { report } = await restoreBucket(restore, restore.objects ?? assert.fail(), { start: 'photos/' })
    assert.deepEqual([report.files, (await client.space('app').range({ prefix: '' })).count], [1, 1])
  })
}

const LONG = { limitMs: 200 * BURST_MS } as const

operatorTest('each command outlasts a burst of 503 at any request', async (one) => runCommands(one, 'known'), LONG)
operatorTest(
  'commands outlast a burst without conditional writes too',
  async (one) => runCommands(one, 'ignored'),
  LONG,
)
