/** Kills a server while the sharding example moves money between two shards. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Skein } from '../../src/index.ts'
import { pause, serverProcesses } from '../support/processes.testkit.ts'
import { run } from './examples.testkit.ts'

const SPACE = 'example-users'
const ACCOUNTS = ['ann/balance', 'zoe/balance'] as const
const ACROSS = { acrossPartitions: true } as const
/** The example moves 1 at a time, so it runs until the test moves the rest. */
const TOTAL = 1_000_000

test('the sharding example keeps the total while its primary shard loses its leader', async (t) => {
  const servers = await serverProcesses(3)
  t.after(() => servers.close())
  await servers.startAll()
  const client = Skein.connect({ endpoints: servers.endpoints, timeoutMs: 60_000 })
  t.after(() => client.close())
  const [primary] = await client.spaces.createSharded(SPACE, { splits: ['n'] })
  const bank = client.space(SPACE, { kind: 'sharded' }).with<number>({})
  await bank.put('ann/balance', TOTAL)

  const example = run('wide-users', servers.endpoints)
  const received = async (): Promise<number> => (await bank.get('zoe/balance'))?.value ?? 0
  const moreTransfers = async (): Promise<void> => {
    const enough = (await received()) + 5
    while ((await received()) < enough) assert.equal(await Promise.race([example, pause(20)]), undefined)
  }
  await moreTransfers()
  const { leader } = (await client.spaces.list()).find(({ name }) => name === primary?.name) ?? assert.fail()
  const { members } = await client.memberList()
  // During an election any server will do.
  const victim = members.find(({ id }) => id === leader)?.name ?? 'S1'
  await servers.kill(Number(victim.slice(1)) - 1)
  await moreTransfers()

  for (let isEmpty = false; !isEmpty;) {
    const [ann, zoe] = [await bank.get(ACCOUNTS[0]), await bank.get(ACCOUNTS[1])]
    const { succeeded } = await bank
      .txn(ACROSS)
      .if(bank.when(ACCOUNTS[0]).unchangedSince(ann), bank.when(ACCOUNTS[1]).unchangedSince(zoe))
      .do(bank.op.put(ACCOUNTS[0], 0), bank.op.put(ACCOUNTS[1], (ann?.value ?? 0) + (zoe?.value ?? 0)))
      .commit()
    isEmpty = succeeded
  }
  const { status, stdout, stderr } = await example
  assert.deepEqual([status, stderr], [0, ''], stdout)
  assert.deepEqual(stdout.trimEnd().split('\n').slice(-2), ['ann/balance 0', `zoe/balance ${TOTAL}`])
})
