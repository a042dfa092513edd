/**
 * Makes a backup one instant across the strong and sharded spaces and the object metadata (`client/base/instant.ts`).
 *
 * If there is no such instant, or a space loses its state before it is read, the remaining spaces are read as they are
 * by then. The spaces that have queues always come first: a job that is saved before its handler's write only runs again,
 * but a completion that is saved without that write is lost work.
 */
import { findInstant, type InstantSource } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { sleep } from './context.ts'
import type { InstantRecord } from './manifest.ts'
import type { SpaceCapture, SpaceSource } from './spaces.ts'

export const describeNoInstant = (reason: string): string =>
  `The spaces were saved one after another, those with queues first, and not at one instant: ${reason}`

export interface Instant {
  /** The same spaces, in the order in which they must be saved. */
  readonly sources: ReadonlyMap<string, SpaceSource>
  /** Final once all spaces are saved. */
  readonly record: () => InstantRecord
  readonly close: () => Promise<void>
}

type Captures = Map<string, SpaceCapture>

const MAX_ATTEMPTS = 5
/** Long enough for an election. No writes are held meanwhile. */
const PREPARE_MS = 4_000
const ROUNDS_MS = 4_000
/** Writers get time to catch up between two holds. */
const BACKOFF_MS = 250
const QUEUES_MS = 8_000
const RANK = { queues: 0, unknown: 1, home: 2, other: 3, available: 4 } as const

export type InstantOptions = {
  /** The spaces may have no quorum, so none is asked for an instant. */
  readonly isSerializable?: boolean
  /** Lists the cluster's spaces as they are now. */
  readonly spaceNames?: () => Promise<readonly string[]>
}

export async function openInstant(
  world: Pick<World, 'clock'>,
  sources: ReadonlyMap<string, SpaceSource>,
  { isSerializable = false, spaceNames }: InstantOptions,
): Promise<Instant> {
  const capturable = Array.from(sources).filter(([, { capture }]) => capture !== undefined)
  if (sources.size <= 1) return { sources, record: () => ({ isCommon: true }), close: async () => Promise.resolve() }
  const captures: Captures = new Map()
  if (capturable.length > 1 && !isSerializable)
    for (const [name, { capture }] of capturable) if (capture !== undefined) captures.set(name, capture())
  const all = Array.from(captures.values())
  const close = async (): Promise<void> => void (await Promise.all(all.map(async (capture) => capture.close())))

  let reason: string | undefined
  const lose = async (why: string): Promise<void> => {
    reason ??= why
    captures.clear()
    await close()
  }
  if (capturable.length <= 1)
    return { sources: new Map(await queuesFirst(world, sources)), record: () => ({ isCommon: true }), close }
  try {
    const obstacle = isSerializable ? '--serializable does not look for one' : await search(world, captures)
    if (obstacle !== undefined) await lose(obstacle)
    reason ??= await whyIncomplete(sources, spaceNames)
    const ordered = await queuesFirst(world, sources)
    return {
      sources: new Map(ordered.map(([name, source]) => [name, atInstant(name, source, captures, lose)])),
      record: () => (reason === undefined ? { isCommon: true } : { isCommon: false, reason }),
      close,
    }
  } catch (error) {
    await close()
    throw error
  }
}

/** A space that was created before the instant may hold the cause of a write that is saved. */
async function whyIncomplete(
  sources: ReadonlyMap<string, SpaceSource>,
  spaceNames: InstantOptions['spaceNames'],
): Promise<string | undefined> {
  try {
    const added = (await spaceNames?.())?.find((name) => !sources.has(name))
    return added === undefined ? undefined : `${added} was created during the backup, and is not in it`
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return `the spaces could not be listed again, so a new one may be missing: ${error.message}`
  }
}

/** Available spaces come last. They have no instant, and must not lack the writes of completed jobs. */
async function queuesFirst(
  { clock }: Pick<World, 'clock'>,
  sources: ReadonlyMap<string, SpaceSource>,
): Promise<(readonly [string, SpaceSource])[]> {
  // The order is not worth a long wait.
  const deadline = new AbortController()
  const timer = clock.setTimer(QUEUES_MS, () => deadline.abort())
  const rankOf = async ([name, { capture, hasQueues }]: readonly [string, SpaceSource]): Promise<number> => {
    if (capture === undefined) return RANK.available
    if (hasQueues === undefined) return RANK.other
    const found = await hasQueues(deadline.signal).catch(ifSkeinError(undefined))
    if (found === false) return RANK.other
    // It is the likeliest place for the data of other spaces' handlers.
    if (name === 'default') return RANK.home
    return found === true ? RANK.queues : RANK.unknown
  }
  const ranked = await Promise.all(Array.from(sources, async (entry) => ({ entry, rank: await rankOf(entry) })))
  timer.cancel()
  return ranked.toSorted((a, b) => a.rank - b.rank).map(({ entry }) => entry)
}

const ifSkeinError =
  <T>(fallback: T) =>
  (error: unknown): T => {
    if (!(error instanceof SkeinError)) throw error
    return fallback
  }

/** Errors that another attempt would meet too, although the space can be saved. */
const FINAL: readonly string[] = ['unimplemented', 'permission-denied']

/** Resolves with why there is no instant, if so. Removes the spaces that are unavailable from `captures`. */
async function search(world: Pick<World, 'clock'>, captures: Captures): Promise<string | undefined> {
  const { clock } = world
  const failedBefore = new Set<string>()
  let obstacle = ''
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    if (attempt > 0) await sleep(world, attempt * BACKOFF_MS)
    const prepared = await prepareAll(captures)
    const groups: InstantSource[] = []
    let isReady = true
    for (const { name, capture, result } of prepared) {
      if (result instanceof SkeinError && FINAL.includes(result.code)) return `${name}: ${result.message}`
      if (result instanceof SkeinError && failedBefore.has(name)) {
        captures.delete(name)
        await capture.close()
      } else if (result instanceof SkeinError || result === undefined) {
        if (result !== undefined) failedBefore.add(name)
        obstacle = `${name}: ${result?.message ?? 'its shards kept changing'}`
        isReady = false
      } else groups.push(...result)
    }
    if (!isReady) continue
    const deadlineMs = clock.monotonicMs() + ROUNDS_MS
    try {
      if (await findInstant(groups, () => ({ timeoutMs: Math.max(1, deadlineMs - clock.monotonicMs()) })))
        return undefined
      obstacle = 'they kept changing'
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      obstacle = error.message
    }
  }
  return obstacle
}

type Prepared = {
  readonly name: string
  readonly capture: SpaceCapture
  readonly result: readonly InstantSource[] | SkeinError | undefined
}

async function prepareAll(captures: Captures): Promise<readonly Prepared[]> {
  const prepare = async ([name, capture]: readonly [string, SpaceCapture]): Promise<Prepared> => {
    const result = await capture.prepare({ timeoutMs: PREPARE_MS }).catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
      return error
    })
    return { name, capture, result }
  }
  return Promise.all(Array.from(captures, prepare))
}

/** Reads a space at the instant while that is possible, and reports to `lose` if it reads a later state. */
function atInstant(
  name: string,
  source: SpaceSource,
  captures: Captures,
  lose: (why: string) => Promise<void>,
): SpaceSource {
  if (source.capture === undefined) return source
  const wasLeftOut = !captures.has(name)
  const cameBack = `${name} had no quorum at that instant`
  /** A space without a quorum is recorded as incomplete instead, and the others keep their instant. */
  let hasQuorum = true
  return {
    ...source,
    async minRevision() {
      // The instant has all earlier writes, and cannot have those that a read would find now.
      const capture = captures.get(name)
      if (capture !== undefined) return capture.revision()
      hasQuorum = false
      const revision = await source.minRevision()
      hasQuorum = true
      return revision
    },
    async *chunks(server) {
      const capture = captures.get(name)
      captures.delete(name)
      if (capture !== undefined && (yield* capturedChunks(name, capture, lose))) return
      yield* source.chunks(server)
      if (hasQuorum) await lose(wasLeftOut ? cameBack : `${name} had to be read again`)
    },
  }
}

/** Returns false if the captured state is gone before its first byte, as after a restart of its server. */
async function* capturedChunks(
  name: string,
  capture: SpaceCapture,
  lose: (why: string) => Promise<void>,
): AsyncGenerator<Uint8Array, boolean> {
  let later: SkeinError | undefined
  let hasBegun = false
  try {
    for await (const chunk of capture.chunks((cause) => (later = cause))) {
      hasBegun = true
      yield chunk
    }
  } catch (error) {
    if (hasBegun || !(error instanceof SkeinError)) throw error
    await lose(`${name}: ${error.message}`)
    return false
  } finally {
    await capture.close()
  }
  if (later !== undefined) await lose(`${name}: ${later.message}`)
  return true
}
