/**
 * Garbage collection of runs whose job was removed without them: by `keepDead`, which the servers enforce, by a client
 * before 0.9.0, or by hand. A client that works on a queue reads its headers a page at a time.
 *
 * A run is an orphan if no `about/` or `why/` names it. It is deleted at the second sighting, because an undo may be
 * about to bring its job back, and only if no key that could name it has been written since that was checked.
 */
import { EMPTY, toHex } from '../../../platform/base/index.ts'
import { COMPARE_RESULT } from '../../../protocol/etcd/index.ts'
import { jsonObjectIn } from '../../../protocol/wire/index.ts'
import { prefixEnd } from '../../base/bytes.ts'
import { compareOf } from '../../keys/messages.ts'
import type { Comparison } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { keyIn } from '../key-layout.ts'
import { renamedPrefix } from '../reused-ids.ts'
import { pause, type Session } from '../session.ts'
import { txnOf } from '../state/transition.ts'
import { resumeCancellation } from './cancel-run.ts'
import { headerIn, ignoreDenial, planRunRemoval, type RunHost } from './cleanup.ts'
import type { RunHeader } from './format.ts'

type SweepHost = RunHost & Pick<Session, 'world' | 'transactions'>
type StoredRun = RunHeader & { readonly run: string; readonly modRevision: number }
type SweptPage = { readonly runs: readonly StoredRun[]; readonly next: string | undefined }

const PAGE = 128
/** The range of run names, which are hexadecimal. */
const [FIRST, END] = ['0', 'g']
const PAGE_PAUSE_MS = 5_000
const SECOND_SIGHTING_MS = 30_000
/** Before each pass. It doubles while the queue has no runs. */
const PASS_PAUSE_MS = { shortest: 30_000, longest: 600_000 } as const
/** `world.skip` stops for any longer timer. */
const MAX_TIMER_MS = 60_000

/** Sweeps a queue while the client has workers on it. */
export class Sweeper {
  readonly #host: SweepHost
  #workers = 0
  #stopping: AbortController | undefined

  constructor(host: SweepHost) {
    this.#host = host
  }

  /** Returns the function that leaves, which `closed` also does. */
  join(closed: AbortSignal): () => void {
    if (this.#workers++ === 0 && !closed.aborted) {
      this.#stopping = new AbortController()
      void sweep(this.#host, this.#stopping.signal)
    }
    const unsubscribe = this.#host.world.signals.on(closed, () => this.#stopping?.abort())
    return () => {
      unsubscribe()
      if (--this.#workers === 0) this.#stopping?.abort()
    }
  }
}

async function sweep(host: SweepHost, signal: AbortSignal): Promise<void> {
  const { shortest, longest } = PASS_PAUSE_MS
  for (let pauseMs: number = shortest; ;) {
    const dueMs = host.world.clock.monotonicMs() + pauseMs
    for (let leftMs = pauseMs; leftMs >= 1 && !signal.aborted; leftMs = dueMs - host.world.clock.monotonicMs())
      await pause(host.world, Math.min(leftMs, MAX_TIMER_MS), signal)
    if (signal.aborted) return
    // The worker's claims report an outage, and its role need not cover the steps.
    const hasRuns = await sweepOnce(host, signal).catch(() => false)
    pauseMs = hasRuns ? shortest : Math.min(longest, 2 * pauseMs)
  }
}

/** Resolves with whether the queue has runs. */
async function sweepOnce(host: SweepHost, signal: AbortSignal): Promise<boolean> {
  const { world } = host
  const options = { signal }
  let hasRuns = false
  const sightings: { readonly dueMs: number; readonly suspects: readonly StoredRun[] }[] = []
  const confirmThrough = async (untilMs: number): Promise<void> => {
    const due = sightings.splice(0, sightings.findLastIndex(({ dueMs }) => dueMs <= untilMs) + 1)
    for (const { dueMs, suspects } of due) {
      await pause(world, Math.max(0, dueMs - world.clock.monotonicMs()), signal)
      for (const suspect of suspects) await removeIfOrphan(host, suspect, options)
    }
  }
  for await (const runs of pagesOfRuns(host, signal)) {
    hasRuns ||= runs.length > 0
    const suspects = await withoutJob(host, runs, options)
    const nowMs = world.clock.monotonicMs()
    if (suspects.length > 0) sightings.push({ dueMs: nowMs + SECOND_SIGHTING_MS, suspects })
    await confirmThrough(nowMs)
  }
  await confirmThrough(Infinity)
  return hasRuns
}

/** A long list is read from a random place, or workers that are often restarted would never reach its end. */
async function* pagesOfRuns(host: SweepHost, signal: AbortSignal): AsyncGenerator<readonly StoredRun[]> {
  const first = await readPage(host, FIRST, END, { signal })
  if (first.next === undefined) {
    yield first.runs
    return
  }
  const start = toHex(host.world.random.bytes(4))
  for (const [begin, end] of [
    [start, END],
    [FIRST, start],
  ] as const)
    for (let from: string | undefined = begin; from !== undefined;) {
      const page: SweptPage = await readPage(host, from, end, { signal })
      yield page.runs
      from = page.next
      await pause(host.world, PAGE_PAUSE_MS, signal)
    }
}

async function readPage({ records }: RunHost, from: string, to: string, options: CallOptions): Promise<SweptPage> {
  const entries = await records.workflows.scan({ ...options, from, to, limit: PAGE }).all()
  const runs = entries.flatMap(({ key: run, bytes, modRevision }) => {
    const header = headerIn(run, bytes)
    return header === undefined ? [] : [{ ...header, run, modRevision }]
  })
  return { runs, next: entries.length < PAGE ? undefined : `${entries.at(-1)?.key}\0` }
}

/** An older client's `dead.retry` keeps only the push time. Damaged metadata may have named any run. */
function names(metadata: { readonly bytes: Uint8Array } | undefined, { run, pushedMs }: StoredRun): boolean {
  if (metadata === undefined) return false
  const fields = jsonObjectIn(metadata.bytes)
  if (fields === undefined) return true
  return fields['run'] === undefined ? fields['pushedMs'] === pushedMs : fields['run'] === run
}

/** The first sighting, which looks only under each run's own id. */
async function withoutJob(
  { records }: RunHost,
  runs: readonly StoredRun[],
  options: CallOptions,
): Promise<readonly StoredRun[]> {
  let suspects = runs
  for (const view of [records.about, records.why]) {
    if (suspects.length === 0) break
    const found = await view.getMany(
      suspects.map(({ id }) => id),
      options,
    )
    suspects = suspects.filter((suspect, i) => !names(found[i], suspect))
  }
  return suspects
}

async function removeIfOrphan(host: SweepHost, suspect: StoredRun, options: CallOptions): Promise<void> {
  const { client, records } = host
  const { about, why, workflows } = records
  const { id, run, modRevision } = suspect
  const { results, revision } = await commitUnconditionally(client, [about.op.get(id), why.op.get(id)], options)
  if (results.some((metadata) => names(metadata, suspect))) return
  if (suspect.isCancelled === true) {
    const isUnchanged = (await workflows.get(run, options))?.modRevision === modRevision
    if (isUnchanged) await resumeCancellation(host, suspect, options).catch(ignoreDenial)
    return
  }

  const notWritten = (key: Uint8Array, rangeEnd: Uint8Array): Comparison => ({
    space: records.space,
    compare: compareOf(key, rangeEnd, 'mod', COMPARE_RESULT.less, revision + 1),
  })
  const guards = [workflows.when(run).modRevision.equals(modRevision)]
  // A dead job is renamed when a later one with its id dies, and may be retried under that name.
  const prefix = renamedPrefix(id)
  for (const section of ['about/', 'why/']) {
    for await (const renamed of records.all.scan({ ...options, prefix: section + prefix }))
      if (names(renamed, suspect)) return
    const start = keyIn(records.all, section + prefix)
    guards.push(notWritten(keyIn(records.all, section + id), EMPTY), notWritten(start, prefixEnd(start)))
  }
  await txnOf(client, { guards, writes: await planRunRemoval(host, run, options) }).commit(options)
}
