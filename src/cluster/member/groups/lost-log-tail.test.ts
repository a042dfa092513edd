/**
 * A state that is ahead of the log is legitimate only right after a snapshot was installed. Once entries were applied on
 * top of it, it means that the log has lost acknowledged entries, and the server must not vote again.
 */
import assert from 'node:assert/strict'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

/** Longer than `checkpointDelayMs`, after which the engine is durable and the log is compacted. */
const CHECKPOINT_MS = 600
const REFUSED = { problems: /does not start: log-damaged/ } as const

type Pair = { readonly leader: SimServer; readonly follower: SimServer }

const caughtUp = (it: ClusterTest, { leader, follower }: Pair): Promise<void> =>
  it.until(
    'the follower has caught up',
    () => follower.running?.status().revision === leader.running?.status().revision,
  )

/** Returns a follower that is down, and needs entries that the leader has compacted. */
async function fallBehind(it: ClusterTest): Promise<Pair> {
  const leader = await it.leader()
  const [follower] = (await it.followers()) as [SimServer]
  await it.simulation.sleep(1_000)
  follower.crash()
  for (let round = 0; round < 4; round++) {
    await it.fill(leader, 60)
    await it.simulation.sleep(CHECKPOINT_MS)
  }
  return { leader, follower }
}

async function installSnapshot(it: ClusterTest, pair: Pair): Promise<void> {
  pair.follower.start()
  await caughtUp(it, pair)
  await it.simulation.sleep(CHECKPOINT_MS)
  assert.equal(it.count('snapshot-sent', { success: true }), 1)
}

/** Writes in the term and configuration of the snapshot, so that nothing else makes the applier store its position. */
async function loseLogTail(it: ClusterTest, pair: Pair, term: number | undefined): Promise<void> {
  const { leader, follower } = pair
  await it.fill(leader, 5)
  await it.simulation.sleep(CHECKPOINT_MS)
  const rollBack = follower.process.disk.image('data/log')
  await it.fill(leader, 5)
  await caughtUp(it, pair)
  await it.simulation.sleep(5_000)
  assert.equal(follower.running?.status().term, term)
  follower.crash()
  rollBack()
  it.lose(follower)
  follower.start()
  await it.until('it runs or has exited', () => follower.running !== undefined || !follower.up)
  assert.match(it.cluster.problems.join(), /does not start: log-damaged.*the log has lost what it acknowledged/)
  assert.equal(await it.put(leader, 'after', 'the others go on'), 'ok')
}

clusterTest(
  'a server does not start if its log lacks entries that it applied after a snapshot',
  REFUSED,
  async (it) => {
    const pair = await fallBehind(it)
    const term = pair.leader.running?.status().term
    await installSnapshot(it, pair)
    await loseLogTail(it, pair, term)
  },
)

clusterTest('a restart right after a snapshot does not excuse a later loss of the log tail', REFUSED, async (it) => {
  const pair = await fallBehind(it)
  const term = pair.leader.running?.status().term
  await installSnapshot(it, pair)
  pair.follower.crash()
  pair.follower.start()
  await it.leader()
  await loseLogTail(it, pair, term)
})
