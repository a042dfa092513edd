/**
 * An application whose every write follows another in a different Raft group: a key, a sharded key, an object, and then
 * a key in a space with a queue. The check `causal` demands that a backup has no effect without its cause.
 */
import type { Client } from '../../../client/index.ts'
import type { SaveReport } from '../../../ops/backup/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import { createSpaceWithRetries } from '../space-plan.ts'
import type { OperatorStage } from './operator.ts'
import { unless } from './retry.ts'

export const CHAIN = { data: 'chain-data', shards: 'chain-shards', bucket: 'chain', jobs: 'chain-jobs' } as const

/** How many links each store has. Undefined if it was not saved whole, or not read. */
export type ChainLengths = { readonly [Store in keyof typeof CHAIN]: number | undefined }

const PREFIX = 'link/'
const PAUSE_MS = 2

export const isLink = (key: string): boolean => key.startsWith(PREFIX)

/** Runs `backUp` while the chain grows. */
export async function whileChainGrows<T>(operator: OperatorStage, backUp: () => Promise<T>): Promise<T> {
  const { client, insist, stage } = operator
  const sleep = async (ms: number): Promise<void> => stage.simulation.sleep(ms)
  const state = { isStopped: false }
  const grow = async (): Promise<void> => {
    // Each link is complete before the next begins, so an earlier backup's chain continues at its last one.
    const first = Math.max(1, (await insist(async () => lengthsIn(client))).data ?? 0)
    for (let link = first; !state.isStopped; link++, await sleep(PAUSE_MS))
      for (const write of writesOf(client, `${PREFIX}${link}`)) await insist(write)
  }
  const ignoreRefusal = (error: unknown): void => {
    if (!(error instanceof SkeinError)) throw error
  }
  const prepared = await prepare(operator, sleep).then(() => true, ignoreRefusal)
  const growing = prepared === true ? grow().catch(ignoreRefusal) : undefined
  try {
    return await backUp()
  } finally {
    state.isStopped = true
    await growing
  }
}

async function prepare({ client, insist }: OperatorStage, sleep: (ms: number) => Promise<void>): Promise<void> {
  for (const name of [CHAIN.data, CHAIN.jobs]) await createSpaceWithRetries(client, name, {}, sleep)
  await insist(async () => client.spaces.createSharded(CHAIN.shards).catch(unless('space-exists')))
  await insist(async () => client.buckets.create(CHAIN.bucket))
  await insist(async () => client.space(CHAIN.jobs).queue('jobs').push('', { id: 'waits' }))
}

const writesOf = (client: Client, key: string): readonly (() => Promise<unknown>)[] => [
  async () => client.space(CHAIN.data).put(key, ''),
  async () => client.space(CHAIN.shards, { kind: 'sharded' }).put(key, ''),
  async () => client.bucket(CHAIN.bucket).put(key, ''),
  async () => client.space(CHAIN.jobs).put(key, ''),
]

/** Reads a cluster that has the chain. */
export async function lengthsIn(client: Client): Promise<ChainLengths> {
  const range = { prefix: PREFIX, countOnly: true }
  let bucket = 0
  for await (const _ of client.bucket(CHAIN.bucket).list()) bucket++
  return {
    data: (await client.space(CHAIN.data).range(range)).count,
    shards: (await client.space(CHAIN.shards, { kind: 'sharded' }).scan({ prefix: PREFIX }).all()).length,
    bucket,
    jobs: (await client.space(CHAIN.jobs).range(range)).count,
  }
}

/** `hasAvailableSpace` allows later objects, as the manual does. */
export function chainProblems(
  { manifest }: SaveReport,
  lengths: ChainLengths,
  hasAvailableSpace: boolean,
): readonly string[] {
  const isWhole = (name: string): boolean => manifest.staleSpaces?.some((stale) => stale.name === name) !== true
  const [data, shards, jobs] = (['data', 'shards', 'jobs'] as const).map((store) =>
    isWhole(CHAIN[store]) ? lengths[store] : undefined,
  )
  const { bucket } = lengths
  const follows = (effect: number | undefined, cause: number | undefined, lead = 0): boolean =>
    effect === undefined || cause === undefined || effect <= cause + lead
  // Without an instant, only the space with the queue is no newer than the others.
  const holds = [follows(jobs, data), follows(jobs, shards), follows(jobs, bucket)]
  if (manifest.instant?.isCommon === true)
    holds.push(follows(shards, data), follows(data, jobs, 1), hasAvailableSpace || follows(bucket, shards))
  if (!holds.includes(false)) return []
  return [`causal: the backup has the links ${JSON.stringify(lengths)}, and ${JSON.stringify(manifest.instant)}`]
}
