/**
 * Continuous backup of every member, to a bucket that has faults of its own. Each archive must catch up once the faults
 * have healed, and a restored member must equal the original at its cut.
 */
import { connectClient, type Client } from '../../../client/index.ts'
import { listChunks } from '../../../ops/archive/index.ts'
import type { SimServer } from '../../cluster.ts'
import type { Stage } from '../../run-case.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { startTemplate, type ScenarioTemplate } from '../scenario-template.ts'
import { DATA, restoreMember, type ArchiveCopy, type CopyRequest } from './archive-copy.ts'
import { insist } from './retry.ts'
import { SET_UP_MS } from './shape.ts'
import type { MixedWorkload } from './workload.ts'

const NAME = 'archive'
const KEYS = 20
const FAILURE_ODDS = [0, 0, 5, 30] as const
/** The second gives up deleted chunks and a running image. */
const OUTAGES_MS = [0, 0, 2_000, 12_000] as const
/** Low values cause images and pruning within a run. */
const MIN_IMAGE_BYTES = [64 * 1024 * 1024, 100_000] as const
const KEEP_MS = [86_400_000, 4_000] as const
/** An interval and an upload, so that the newest cut is one whose states were recorded. */
const RECORDING_MS = 1_500
const IMAGES = ['oldest', 'newest'] as const
const CATCH_UP_MS = 60_000

type State = {
  readonly stage: Stage
  readonly problems: string[]
  readonly tally: { copies: number; groups: number; vectors: number; chunks: number }
}

const oneOf = <T>(seed: number, purpose: string, choices: readonly T[]): T =>
  choices[drawsOf(seed, NAME, purpose).integer(0, choices.length)] as T

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: NAME,
  summary: 'each member’s archive catches up, and restores the state at its cut',
  begin: (stage) => ({ stage, problems: [], tally: { copies: 0, groups: 0, vectors: 0, chunks: 0 } }),
  act: async ({ client, id, integer }) => void (await client.put(`${NAME}/${integer(0, KEYS)}`, id)),
  settle: async (client, state, _sleep, members) => checkMembers(client, state, members),
  check: ({ problems }) => problems,
  tally: ({ tally }) => tally,
}

export const ARCHIVE: MixedWorkload = {
  name: NAME,
  server: (seed) => ({
    backup: {
      to: 's3://bucket/store',
      minImageBytes: oneOf(seed, 'images', MIN_IMAGE_BYTES),
      keepMs: oneOf(seed, 'retention', KEEP_MS),
    },
  }),
  start(stage, { clients }) {
    const hooks = startTemplate(TEMPLATE, stage, clients, NAME)
    const observers = {
      'archive-faults': async () => disturbBucket(stage),
      'archive-restore': async () => checkUnderFaults(hooks.state),
    }
    return { ...hooks, observers }
  },
}

async function sleepUntilDrawn({ seed, simulation, workloadEndMs }: Stage, purpose: string): Promise<void> {
  const atMs = SET_UP_MS + drawsOf(seed, NAME, purpose).fraction(0) * (workloadEndMs - SET_UP_MS)
  await simulation.sleep(Math.max(0, atMs - simulation.nowMs))
}

async function disturbBucket(stage: Stage): Promise<void> {
  const { seed, simulation, cluster } = stage
  cluster.bucket.failureOdds = oneOf(seed, 'failures', FAILURE_ODDS)
  await sleepUntilDrawn(stage, 'outage start')
  cluster.bucket.isDown = true
  await simulation.sleep(oneOf(seed, 'outage', OUTAGES_MS))
  cluster.bucket.isDown = false
  await simulation.sleep(Math.max(0, stage.workloadEndMs - simulation.nowMs))
  cluster.bucket.failureOdds = 0
}

async function checkUnderFaults(state: State): Promise<void> {
  const { seed, simulation, cluster } = state.stage
  await sleepUntilDrawn(state.stage, 'restore')
  const endRecording = cluster.states.record()
  await simulation.sleep(RECORDING_MS)
  endRecording()
  await checkCopy(state, oneOf(seed, 'member', cluster.servers), {
    machine: 'early-copy',
    image: oneOf(seed, 'image', IMAGES),
  })
}

async function checkMembers(client: Client, state: State, members: readonly SimServer[]): Promise<void> {
  const { stage, problems, tally } = state
  const { simulation, cluster } = stage
  const options = { ...cluster.access, endpoints: members.map(({ address }) => address), timeoutMs: CATCH_UP_MS }
  const root = connectClient(simulation.process('archive-operator').world, options)
  const before = await Promise.all(members.map(async (server) => holdingsOf(stage, server)))
  const endRecording = cluster.states.record()
  // The original's state is recorded only when it applies an entry.
  for (const value of ['first', 'second']) {
    await insist(stage, async () => client.put(NAME, value))
    await insist(stage, async () => root.maintenance.archived())
  }
  root.close()
  const checks = members.map(async (server, at) => {
    const copy = await checkCopy(state, server, {
      machine: `copy-of-${server.name}`,
      image: at === 1 ? 'newest' : 'oldest',
    })
    if (copy === undefined) problems.push(`catches-up: the archive of ${server.name} lacks an image after archived()`)
    else checkHoldings(state, server, copy, [before[at] as Holdings, await holdingsOf(stage, server)])
  })
  await Promise.all(checks)
  endRecording()
  if (tally.groups === 0) problems.push('coverage: no restored group was compared with its original')
}

async function checkCopy(
  { stage, problems, tally }: State,
  server: SimServer,
  request: CopyRequest,
): Promise<ArchiveCopy | undefined> {
  const copy = await restoreMember(stage, server, request)
  if (copy === undefined) return undefined
  tally.copies++
  for (const { group, index } of copy.cut) {
    const what = `the restored group ${group} of ${server.name}`
    const applied = copy.applied.get(group) ?? index
    if (applied < index) problems.push(`copy-equal: ${what} stops at ${applied}, before its cut at ${index}`)
    const [original, restored] = [stage.cluster.states.at(group, index), copy.states.at(group, index)]
    if (original === undefined || restored === undefined) continue
    tally.groups++
    if (restored !== original) problems.push(`copy-equal: at ${index}, ${what} has ${restored}, not ${original}`)
  }
  return copy
}

/** What a member stores outside its Raft groups. */
type Holdings = Pick<ArchiveCopy, 'chunks' | 'vectors'>

async function holdingsOf({ cluster }: Stage, { name, process }: SimServer): Promise<Holdings> {
  const available = cluster.catalogue().filter(({ kind }) => kind === 'available')
  const vectors = new Map(available.map((space) => [space.name, new Map(cluster.writesAt(name, space.name))]))
  return { vectors, chunks: await listChunks(process.world, DATA) }
}

/** The copy must have whatever the member had both before and after `archived()`. */
function checkHoldings(
  { problems, tally }: State,
  { name }: SimServer,
  copy: ArchiveCopy,
  [before, after]: readonly [Holdings, Holdings],
): void {
  const lacks = (what: string): void => void problems.push(`archived-is-kept: the restored ${name} lacks ${what}`)
  for (const chunk of before.chunks.filter((path) => after.chunks.includes(path))) {
    tally.chunks++
    if (!copy.chunks.includes(chunk)) lacks(`the chunk ${chunk}`)
  }
  for (const [space, held] of before.vectors)
    for (const [actor, count] of held) {
      tally.vectors++
      const kept = Math.min(count, after.vectors.get(space)?.get(actor) ?? 0)
      const restored = copy.vectors.get(space)?.get(actor) ?? 0
      if (restored < kept) lacks(`write ${kept} of actor ${actor.toString(16)} in ${space}`)
    }
}
