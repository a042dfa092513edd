/**
 * The workload: lanes of writes, each after the one before, through every kind of storage. So a causally consistent
 * restore has a prefix of each lane, and its position can be read from the data.
 */
import type { Client } from '../../../client/index.ts'
import { equalBytes, SkeinError, utf8 } from '../../../platform/base/index.ts'

export const LANES: readonly number[] = [0, 1]
export const CHUNK_BYTES = 4_096
export const LARGE_CHUNKS = 3
export const SHARDED = 'accounts'
const KINDS = ['small', 'crdt', 'across', 'job', 'large', 'shard', 'delete'] as const
/** After how many rounds each lane deletes a large object. Those of the second live for less than an interval. */
const LIFETIMES: readonly number[] = [6, 0]
const SMALL_BYTES = 500
const LARGE_BYTES = LARGE_CHUNKS * CHUNK_BYTES - 100

export type LaneWrite = (typeof KINDS)[number]
export type Position = { readonly lane: number; readonly position: number }

export const kindAt = (position: number): LaneWrite => KINDS[position % KINDS.length] as LaneWrite
const roundOf = (position: number): number => Math.floor(position / KINDS.length)
/** How many writes of a kind precede a position. */
const countBefore = (kind: LaneWrite, position: number): number =>
  roundOf(position + KINDS.length - 1 - KINDS.indexOf(kind))

/** The name of the large object that a write stores or deletes. Its content repeats that. */
export function largeObjectAt({ lane, position }: Position): string {
  const round = roundOf(position) - (kindAt(position) === 'delete' ? (LIFETIMES[lane] as number) : 0)
  return `large-${lane}-${round}-`
}

const contentOf = (name: string, sizeBytes: number): Uint8Array => utf8(name.repeat(sizeBytes)).subarray(0, sizeBytes)

function partsOf(client: Client) {
  const records = client.with<{ lane: number; token: string }>({ prefix: 'records/' })
  return {
    records,
    byLane: records.index(['lane']),
    results: client.with<number>({ prefix: 'results/' }),
    jobs: client.queue<string>('jobs'),
    bucket: client.bucket('things'),
    sharded: client.space(SHARDED, { kind: 'sharded' }).with<{ rounds: number; token: string }>({}),
    available: client.space('carts', { kind: 'available' }),
  }
}

export async function setUp(client: Client): Promise<void> {
  await client.buckets.create('things')
  await client.spaces.createSharded(SHARDED, { splits: ['m/'], ifNotExists: true })
  await client.spaces.create('carts', { kind: 'available', ifNotExists: true })
  await partsOf(client).byLane.build()
}

/** `hasToken`: its log entry has the token. `revision` is that of the space or partition key `where`. */
export type Written = { readonly hasToken: boolean; readonly where?: string; readonly revision?: number }

/** Performs the write at a position, which may be repeated. */
export async function write(client: Client, at: Position, token: string): Promise<Written> {
  const { records, jobs, bucket, sharded, available } = partsOf(client)
  const { lane, position } = at
  const [round, kind] = [roundOf(position), kindAt(position)]
  const value = { rounds: round + 1, token }
  const options = { contentType: `text/${token}` }
  switch (kind) {
    case 'small':
      await bucket.put(`small-${lane}-${round}-`, contentOf(`small-${lane}-${round}-`, SMALL_BYTES), options)
      return { hasToken: true }
    case 'crdt':
      await available.set(`lane-${lane}`).add(`${round} ${token}`)
      return { hasToken: true }
    case 'across':
      await sharded
        .txn({ acrossPartitions: true })
        .do(sharded.op.put(`a${lane}/n`, value), sharded.op.put(`z${lane}/n`, value))
        .commit()
      return { hasToken: true }
    case 'job': {
      const key = `${lane}/${round}`
      const { succeeded, revision } = await records
        .txn()
        .if(records.when(key).missing())
        .do(records.op.put(key, { lane, token }), jobs.op.push(key))
        .commit()
      return { hasToken: succeeded, ...(succeeded && { where: 'default', revision }) }
    }
    case 'large':
      await bucket.put(largeObjectAt(at), contentOf(largeObjectAt(at), LARGE_BYTES), options)
      return { hasToken: true }
    case 'shard': {
      const where = `${'dw'[lane]}/`
      return { hasToken: true, where, revision: (await sharded.put(`${where}n`, value)).revision }
    }
    case 'delete':
      await bucket.delete(largeObjectAt(at))
      return { hasToken: false }
    default:
      return kind satisfies never
  }
}

/** Each job commits a step and a result. */
export function work(client: Client): { stop(): Promise<void> } {
  const { jobs, results } = partsOf(client)
  return jobs.work(
    async (job) => {
      await job.step('first', async (step) =>
        step.transact(async (tx) => tx.do(results.op.put(`step/${job.value}`, 1))),
      )
      return results.op.put(`done/${job.value}`, 1)
    },
    { concurrency: 2, ttlSeconds: 2, onError: () => undefined },
  )
}

function expectedAt(lane: number, position: number): string {
  const count = (kind: LaneWrite): number => countBefore(kind, position)
  const rounds = (from: number, to: number): readonly number[] =>
    Array.from({ length: to - from }, (_, at) => from + at)
  const deleted = Math.max(0, count('delete') - (LIFETIMES[lane] as number))
  return JSON.stringify({
    small: rounds(0, count('small')),
    crdt: rounds(0, count('crdt')),
    across: [count('across'), count('across')],
    job: rounds(0, count('job')),
    indexed: count('job'),
    large: rounds(deleted, count('large')),
    shard: count('shard'),
  })
}

/** The lowest and highest position that a lane's data fits, or why it fits none. */
export async function readPosition(client: Client, lane: number): Promise<readonly [number, number] | string> {
  const { records, byLane, bucket, sharded, available } = partsOf(client)
  const sorted = (numbers: Iterable<number>): readonly number[] => [...new Set(numbers)].toSorted((a, b) => a - b)
  const roundsAt = async (key: string): Promise<number> => (await sharded.get(key))?.value.rounds ?? 0
  const objects = { small: [] as number[], large: [] as number[] }
  for (const [kind, sizeBytes] of [
    ['small', SMALL_BYTES],
    ['large', LARGE_BYTES],
  ] as const)
    for await (const { key } of bucket.list({ prefix: `${kind}-${lane}-` })) {
      objects[kind].push(Number(key.split('-')[2]))
      const bytes = await bucket
        .get(key)
        .then(async (object) => object?.bytes())
        .catch((error: unknown) => {
          if (!(error instanceof SkeinError)) throw error
        })
      if (bytes === undefined || !equalBytes(bytes, contentOf(key, sizeBytes))) return `the content of ${key} is lost`
    }
  const keys = await records.scan({ prefix: `${lane}/` }).all()
  const found = JSON.stringify({
    small: sorted(objects.small),
    crdt: sorted((await available.set(`lane-${lane}`).values()).map((element) => Number.parseInt(element, 10))),
    across: [await roundsAt(`a${lane}/n`), await roundsAt(`z${lane}/n`)],
    job: sorted(keys.map(({ key }) => Number(key.split('/')[1]))),
    indexed: await byLane.where({ lane }).count(),
    large: sorted(objects.large),
    shard: await roundsAt(`${'dw'[lane]}/n`),
  })
  const near = Array.from({ length: 3 * KINDS.length }, (_, at) => (keys.length - 1) * KINDS.length + at)
  const fitting = near.filter((position) => position >= 0 && expectedAt(lane, position) === found)
  const [low, high] = [fitting[0], fitting.at(-1)]
  return low === undefined || high === undefined ? `lane ${lane} is no prefix of its writes: ${found}` : [low, high]
}

/** Undefined once each job has committed its step and its result exactly once. */
export async function findJobProblem(client: Client): Promise<string | undefined> {
  const { records, results } = partsOf(client)
  const jobs = (await records.scan({ keysOnly: true }).all()).length
  const committed = await results.scan().all()
  const twice = committed.find(({ version }) => version > 1)
  if (twice !== undefined) return `${twice.key} has committed twice`
  return committed.length === 2 * jobs ? undefined : `${jobs} jobs have ${committed.length} steps and results`
}
