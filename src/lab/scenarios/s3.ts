/**
 * S3 scenario: clients use objects through any server while servers fail. The objects are:
 *
 * - registers, with reads, puts, deletes and conditional writes, no retries; linearizable (`s3-register.ts`);
 * - locks, created conditionally with SDK-style retries; exactly one client wins;
 * - single-writer objects; after an acknowledged write, no earlier one reappears;
 * - immutable objects, which always survive the loss of any one server (`s3-durability.ts`);
 * - multipart uploads, which either complete or abort (`s3-multipart.ts`);
 * - in some runs, objects written through `client.bucket`, which has its own retries (`s3-bucket-client.ts`);
 * - in some runs, small objects that are packed, and moved by sweeps (`s3-packs.ts`);
 * - uploads from forms, which anonymous clients can read exactly while they are public (`s3-public.ts`).
 *
 * In the end all blobs are fully replicated (`s3-repair.ts`). Some runs also toggle versioning, and check version
 * durability (`s3-versions.ts`), version histories (`s3-version-history.ts`) and expiration (`s3-lifecycle.ts`).
 */
import { text, utf8 } from '../../platform/base/index.ts'
import type { Stage } from '../run-case.ts'
import type { Fault } from '../faults/fault.ts'
import type { Scenario, Workload } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { type Requester, type S3Context, sendOnce, sendWithRetries, BUCKET, nameOf } from './s3-retries.ts'
import { openBucket, type SimS3Response, type SimS3Request } from './s3-client.ts'
import { createBucketClientCheck, type BucketClientCheck } from './s3-bucket-client.ts'
import { watchClocks } from './s3-clock-accuracy.ts'
import { checkBlobRepair, mayHaveLostBlobs } from './s3-repair.ts'
import { createLifecycleCheck, DAY_MS, type LifecycleCheck } from './s3-lifecycle.ts'
import { EPOCH_MS } from '../sim/clock.ts'
import { createDurabilityCheck, type DurabilityCheck } from './s3-durability.ts'
import { createVersionHistoryCheck, type VersionHistoryCheck } from './s3-version-history.ts'
import { abortUploads, createMultipartCheck, type MultipartCheck } from './s3-multipart.ts'
import { createPackedObjects, TINY_PACKS, type PackedObjects } from './s3-packs.ts'
import { createPublicAccessCheck, type PublicAccessCheck } from './s3-public.ts'
import { createRegisters, type FileRegisters } from './s3-register.ts'
import { createVersions, type KeptVersions, setVersioning } from './s3-versions.ts'
import { checkRecord } from './history-recorder.ts'
import { scenarioFrom, type ScenarioTemplate, type OperationContext } from './scenario-template.ts'
import { drawWithSpaces } from './space-plan.ts'

/** Clients within the same time window race for the same lock object. */
const RACE_MS = 700
/** How many of every five seeds use bucket versioning. */
const KEEPING = 3
const MAX_SPILL_BYTES = 150_000

type Race = { readonly winners: string[]; readonly racers: Set<string>; losers: number }

type State = S3Context & {
  readonly stage: Stage
  readonly registers: FileRegisters
  readonly races: Map<string, Race>
  /** The last acknowledged write to each client's single-writer object; undefined if it was a delete. */
  readonly newest: Map<string, string | undefined>
  readonly kept: DurabilityCheck
  readonly versions: KeptVersions
  readonly past: VersionHistoryCheck
  readonly ended: LifecycleCheck
  readonly multipart: MultipartCheck
  readonly anonymous: PublicAccessCheck
  readonly bucketClient: BucketClientCheck
  readonly packed: PackedObjects
  readonly problems: string[]
}

const usesVersioning = ({ seed }: Pick<Stage, 'seed'>): boolean => seed % 5 < KEEPING

/**
 * Some seeds spill small objects to blobs, from a size that the metadata may reach. Servers then disagree, and change
 * their minds after elections and restarts.
 */
const spillingOf = (seed: number): { readonly spillBytes?: number } =>
  seed % 7 === 6 ? { spillBytes: drawsOf(seed, 'files', 'spill').integer(0, MAX_SPILL_BYTES) } : {}

/** Three in eleven seeds, a period that is independent of versioning and of the cluster's size. */
const usesBucketClient = ({ seed }: Pick<Stage, 'seed'>): boolean => seed % 11 >= 8

/** One in three seeds, which is independent of the other periods. */
export const usesPacks = ({ seed }: Pick<Stage, 'seed'>): boolean => seed % 3 === 2

/** Sends an S3 request with retries, and records any object version that it creates. */
const surely = async (state: State, asker: Requester, request: SimS3Request): Promise<SimS3Response> =>
  state.versions.send(request, async (one) => sendWithRetries(state, asker, one))

async function race(state: State, turn: OperationContext): Promise<void> {
  const path = `lock/${Math.floor(turn.passedMs() / RACE_MS)}`
  const own: Race = state.races.get(path) ?? { winners: [], racers: new Set(), losers: 0 }
  state.races.set(path, own)
  if (own.racers.has(nameOf(turn))) return
  own.racers.add(nameOf(turn))
  const body = utf8(turn.id)
  const { status } = await surely(state, turn, { method: 'PUT', path, body, fields: { 'if-none-match': '*' } })
  if (status === 200) own.winners.push(turn.id)
  else if (status === 412) own.losers++
}

async function replaceOwn(state: State, turn: OperationContext): Promise<void> {
  const { newest, problems } = state
  const name = nameOf(turn)
  const path = `own/${name}`
  const isDeletion = turn.fraction(2) < 0.2
  const request: SimS3Request = isDeletion ? { method: 'DELETE', path } : { method: 'PUT', path, body: utf8(turn.id) }
  const { status } = await surely(state, turn, request)
  if (status >= 300) return
  newest.set(name, isDeletion ? undefined : turn.id)
  await turn.sleep(turn.fraction(3) ** 3 * 3_000)
  const found = await surely(state, turn, { method: 'GET', path })
  const value = found.status === 200 ? text(found.body) : found.status === 404 ? undefined : newest.get(name)
  if (value !== newest.get(name))
    problems.push(
      `stale-object: ${path} was ${value ?? 'gone'} after the answer to ${newest.get(name) ?? 'its deletion'}`,
    )
}

/** Performs a random versioning or lifecycle operation. */
async function useVersions(state: State, turn: OperationContext): Promise<void> {
  const { versions, past, ended } = state
  const which = turn.fraction(1)
  const ask = async (request: SimS3Request): Promise<SimS3Response> => sendWithRetries(state, turn, request)
  if (which < 0.12) return void (await sendOnce(state, turn, 0, setVersioning(turn.fraction(2) < 0.6)))
  if (which < 0.25) return ended.access(turn, ask)
  return which < 0.4 ? versions.look(turn.fraction(2), ask) : past.access(turn, ask)
}

async function keep(state: State, turn: OperationContext): Promise<void> {
  const { path, body } = state.kept.draft(turn.id)
  const { status } = await surely(state, turn, { method: 'PUT', path, body })
  if (status === 200) state.kept.answered(turn.id)
}

function checkRaces(races: State['races']): readonly string[] {
  return Array.from(races).flatMap(([path, { winners, racers, losers }]) => {
    if (winners.length > 1) return [`lock: ${winners.join(' and ')} have both created ${path}`]
    return losers > 0 && losers === racers.size ? [`lock: none of ${losers} clients has created ${path}`] : []
  })
}

const timed = (time: ReturnType<typeof watchClocks>): Pick<State, 'past' | 'ended'> => ({
  past: createVersionHistoryCheck(time),
  ended: createLifecycleCheck(time),
})

export const OBJECTS: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'objects',
  summary:
    'clients store objects through the S3 API: reads are linearizable, one creator wins, and no old content reappears',
  server: (seed) => ({
    tuning: { files: { dayMs: DAY_MS, ...spillingOf(seed), ...(usesPacks({ seed }) && TINY_PACKS) } },
  }),
  begin: (stage) => ({
    stage,
    registers: createRegisters(),
    races: new Map(),
    newest: new Map(),
    kept: createDurabilityCheck(stage),
    versions: createVersions(),
    multipart: createMultipartCheck('multipart/'),
    anonymous: createPublicAccessCheck(stage),
    bucketClient: createBucketClientCheck(),
    packed: createPackedObjects(),
    problems: [],
    signer: { id: '', secret: '' },
    ...timed(watchClocks(stage)),
  }),
  async prepare(client, state, sleep) {
    state.signer = await openBucket(client, BUCKET, sleep)
    if (usesVersioning(state.stage))
      await state.ended.prepare(async (rule) =>
        sendWithRetries(state, { id: 'prepare-1', integer: () => 0, sleep }, rule),
      )
  },
  async act(turn, state) {
    if (usesBucketClient(state.stage) && turn.fraction(30) < 0.4) return state.bucketClient.access(turn)
    if (usesPacks(state.stage) && turn.fraction(29) < 0.3)
      return state.packed.access(turn, async (request) => surely(state, turn, request))
    const which = turn.fraction(0)
    if (which < 0.15) return race(state, turn)
    if (which < 0.35) return replaceOwn(state, turn)
    if (which < 0.4) return keep(state, turn)
    if (which < 0.7 && usesVersioning(state.stage)) return useVersions(state, turn)
    if (which >= 0.95) return state.anonymous.access(turn)
    if (which >= 0.9) return state.multipart.access(turn, async (request) => sendWithRetries(state, turn, request))
    return state.registers.access(turn, async (request) =>
      state.versions.send(request, async (one) => sendOnce(state, turn, 0, one)),
    )
  },
  async settle(client, state, sleep, servers) {
    const { stage, kept, past, ended, versions, multipart, problems } = state
    problems.push(...(await checkBlobRepair(client, servers, { seed: stage.seed, sleep })))
    kept.stop()
    if (!mayHaveLostBlobs(servers)) await state.bucketClient.verifyAll(client)
    if (!usesVersioning(stage) && !usesPacks(stage)) return
    const ask = async (one: SimS3Request): Promise<SimS3Response> =>
      sendWithRetries(state, { id: 'settle-1', integer: () => 0, sleep }, one)
    const { simulation } = stage
    const asker = simulation.process('settle')
    // Reset all wall clocks, because servers reject S3 requests with too much clock skew.
    for (const { clock } of [asker, ...servers.map(({ process }) => process)])
      clock.jumpWall(EPOCH_MS + simulation.nowMs - clock.wallMs(simulation.nowMs))
    // Two lost disks may have taken all replicas of a pack.
    if (!mayHaveLostBlobs(servers)) await state.packed.verifyAll(ask)
    if (!usesVersioning(stage)) return
    await past.compareAll(ask)
    await abortUploads(ask)
    await ended.settle({ servers, asker, sleep, ask, versions, referencedBlobs: stage.cluster.referencedBlobs })
    await multipart.verifyAll(ask)
    await past.compareAll(ask)
  },
  lines: ({ registers }) => registers.record.lines,
  check: ({ registers, races, kept, versions, past, ended, multipart, anonymous, bucketClient, packed, problems }) => [
    ...problems,
    ...packed.problems,
    ...bucketClient.problems,
    ...multipart.problems,
    ...anonymous.problems,
    ...versions.problems,
    ...past.problems,
    ...ended.problems,
    ...kept.problems,
    ...registers.problems,
    ...checkRaces(races),
    ...checkRecord('linearizable', registers.record, 'cas-register'),
  ],
  tally: ({ stage, races, kept, versions, ended, multipart, anonymous, bucketClient, packed }) => ({
    races: races.size,
    kept: kept.count,
    versions: versions.count,
    expiring: ended.covered(),
    multipart: multipart.completed(),
    public: anonymous.served(),
    bucketClient: bucketClient.verified(),
    extraWrites: packed.extraWrites(),
    packs: stage.cluster.packCounts.written,
    durablePacks: kept.packs(),
    freedPacks: stage.cluster.packCounts.freed,
    movedPointers: stage.cluster.packCounts.moved,
  }),
}

const drawn = scenarioFrom(OBJECTS)

/**
 * Draws a wall clock jump of several lifecycle days on one server, possibly the leader for the object metadata.
 * Lifecycle rules must ignore it.
 */
function wrongClock(seed: number, { servers, durationMs }: Workload): Fault {
  const draws = drawsOf(seed, 'files', 'clock')
  const byMs = Math.round((1 + draws.fraction(0) * 2) * DAY_MS)
  return {
    kind: 'wall-jump',
    atMs: Math.round(draws.fraction(1) * durationMs),
    params: { target: draws.integer(2, servers), byMs },
  }
}

export const FILES: Scenario = {
  ...drawn,
  draw(seed, changes) {
    const given = drawWithSpaces(drawn, seed, changes ?? {})
    if (!usesVersioning(given)) return given
    return { ...given, plan: [...given.plan, wrongClock(seed, given.workload)].sort((a, b) => a.atMs - b.atMs) }
  },
}
