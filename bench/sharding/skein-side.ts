/** The Skein side of the sharding benchmark: one sharded space on six servers. */
import { connectClient, type Client, type SpaceInfo } from '../../src/client/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { inParallel, pause, untilSuccess } from '../operations/row.ts'
import { startSkein } from '../cluster.ts'
import { folderOf, FOLDERS, FOLDERS_PER_PART, MOST_MOVES, PARTS, SERVERS, VALUE, type Side } from './side.ts'

const PER_TXN = 50
const LOOK_MS = 500
/** Rebalancing counts as complete after this many consecutive polls with no moving replica. */
const RESTFUL_LOOKS = 6

export type Ours = {
  readonly client: Client
  readonly cluster: Awaited<ReturnType<typeof startSkein>>
  readonly stop: () => Promise<void>
}

export async function connectOurs(servers: number = SERVERS): Promise<Ours> {
  const cluster = await startSkein(servers)
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const stop = async (): Promise<void> => {
    client.close()
    world.stop()
    await cluster.stop()
  }
  return { client, cluster, stop }
}

/** Retried, because a busy machine may briefly have no leader. */
const listed = async (client: Client): Promise<readonly SpaceInfo[]> => untilSuccess(async () => client.spaces.list())

/** Splits the shard at `at` and waits for the split to complete. Retries while the shard's replicas are moving. */
export async function cut(client: Client, space: string, at: string): Promise<void> {
  const endMs = performance.now() + 120_000
  for (;;) {
    try {
      await client.spaces.cut(space, at)
      break
    } catch (error) {
      if (performance.now() > endMs) throw error
      await pause(50)
    }
  }
  const isCutting = ({ part }: SpaceInfo): boolean => part?.cutFrom !== undefined
  while ((await listed(client)).some(isCutting)) await pause(20)
}

export async function startOurs(): Promise<Side> {
  const { client, cluster, stop } = await connectOurs()
  const cuts = Array.from({ length: PARTS - 1 }, (_, part) => folderOf((part + 1) * FOLDERS_PER_PART))
  await client.spaces.createWide('wide', { cuts })
  const space = client.space('wide', { kind: 'wide' })
  let moves = 0
  /** Rebalancing starts a few seconds after a split. */
  const settled = async (): Promise<void> => {
    const isMoving = ({ copies }: SpaceInfo): boolean => copies.some(({ state }) => state !== undefined)
    for (let looks = 0; looks < RESTFUL_LOOKS; looks++) {
      await pause(LOOK_MS)
      if ((await listed(client)).some(isMoving)) looks = 0
    }
  }
  return {
    name: 'Skein',
    about:
      'three replicas per shard, writes fsynced on a quorum. A split leaves the data on the same servers; replicas move afterwards.',
    pids: cluster.pids,
    put: async (key) => space.put(key, VALUE),
    async load(keys) {
      // A transaction must stay within one partition key.
      const txns = Array.from({ length: FOLDERS }, (_, folder) => {
        const all = keys.filter((key) => key.startsWith(folderOf(folder)))
        return Array.from({ length: Math.ceil(all.length / PER_TXN) }, (_, n) =>
          all.slice(n * PER_TXN, (n + 1) * PER_TXN),
        )
      }).flat()
      await inParallel(txns.length, FOLDERS_PER_PART, async (n) => {
        const puts = (txns[n] ?? []).map((key) => space.op.put(key, VALUE))
        await space
          .txn()
          .do(...puts)
          .commit()
      })
    },
    has: async (key) => (await space.get(key)) !== undefined,
    async nextShare() {
      if (moves === MOST_MOVES) throw new Error('each shard has only one partition key left')
      // The shards take turns, each splitting off its last partition.
      const [part, round] = [moves % PARTS, Math.floor(moves / PARTS)]
      moves++
      const folder = folderOf((part + 1) * FOLDERS_PER_PART - 1 - round)
      return { has: (key) => key.startsWith(folder), move: async () => cut(client, 'wide', folder), spread: settled }
    },
    async killLeaderOf(key) {
      const folder = key.slice(0, key.indexOf('/') + 1)
      const parts = (await listed(client)).filter(({ part }) => part !== undefined)
      const isBefore = ({ part }: SpaceInfo): boolean =>
        part?.from === undefined || new TextDecoder().decode(part.from) <= folder
      const leader = parts.findLast(isBefore)?.leader
      const statuses = await Promise.all(cluster.endpoints.map(async (endpoint) => client.status(endpoint)))
      await cluster.kill(statuses.findIndex(({ header }) => header?.memberId === leader))
    },
    stop,
  }
}
