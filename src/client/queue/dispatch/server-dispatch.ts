/**
 * Server-side job dispatch: servers assign free jobs in log order, so workers neither list jobs nor contend.
 *
 * etcd and clusters with an unfinished upgrade lack this. Clients then fall back to `client-dispatch.ts` and probe again
 * later. Both modes write the same keys, so they can share a queue.
 */
import { SkeinError, text } from '../../../platform/base/index.ts'
import type { KeyValue, TakeResponse } from '../../../protocol/etcd/index.ts'
import { allowsPrefetch, batchName, leaseName, MAX_BATCH_JOBS } from '../../../protocol/wire/index.ts'
import type { Entry } from '../../keys/entry.ts'
import type { Lease } from '../../lease-types.ts'
import { expected, type Operation } from '../../keys/transaction.ts'
import { readClaim, type ClaimAttempt, type StoredJob, type Taken } from '../claims.ts'
import { isNested, nestedIn } from './read-queue.ts'
import { keyIn, type JobMetadata } from '../key-layout.ts'
import { packedOperation } from '../packed.ts'
import type { Session } from '../worker/session.ts'
import { acquireSessionLease } from '../worker/session-lease.ts'
import { settingsOf } from '../settings.ts'

/** Jobs with their own keys claimed per transaction; their values share one size-limited response. */
export const MAX_JOBS_PER_TAKE = 16
/** How long to use client-side dispatch after the servers rejected `take`, the operation that asks them for jobs. */
const RETRY_UNSUPPORTED_MS = 60_000
/** Retry delay while the servers are building the queue's index or have no cluster time yet. */
export const PREPARING_MS = 250
/** How long a write with an unknown outcome may still be applied. */
const LOST_MS = 60_000

/** Claims up to `most` jobs. Resolves with undefined if server-side dispatch is unavailable. */
export async function takeFromServers(
  session: Session,
  most: number,
): Promise<{ readonly taken: readonly Taken[]; readonly revision: number; readonly lease: Lease } | undefined> {
  const { client, world, served } = session
  if (world.clock.monotonicMs() < served.notBeforeMs) return undefined
  if (served.lost.size > 0) await releaseOrphanedClaims(session)
  const asking = await prepareServerTake(session, most, spareFor(session, most))
  try {
    const { results, revision } = await client
      .txn()
      .do(...asking.operations)
      .commit()
    const taken = asking.settle(results)
    return served.isOn ? { taken, revision, lease: asking.lease } : undefined
  } catch (error) {
    asking.giveUp()
    if (!fallBackIfUnsupported(session, error)) throw error
    return undefined
  }
}

/** How many jobs to prefetch beside `most` for the waiting workers. */
function spareFor({ served, waiters, batching, settings }: Session, most: number): number {
  if (!allowsPrefetch(settings)) return 0
  if (!batching.isOn || [...waiters].some(({ prefetched }) => prefetched === undefined)) return 0
  return Math.min(served.quickJobs, MAX_BATCH_JOBS - most)
}

/** Resolves when the servers may have a job, or another of this client's workers asks for one. */
export async function awaitJobAtServers(session: Session): Promise<void> {
  // Another worker may have just found server-side dispatch unavailable.
  if (!session.served.isOn) return
  const controller = new AbortController()
  session.wake = () => controller.abort()
  // Whatever interrupts the wait for a job, the queue can no longer be assumed empty afterwards.
  session.served.isEmpty = false
  try {
    await session.awaitJob(session.records.nameBytes, controller.signal, spareFor(session, 1))
  } catch (error) {
    if (!fallBackIfUnsupported(session, error)) throw error
  } finally {
    session.wake = () => undefined
  }
}

/**
 * Builds a `take` operation, which asks the servers for `most` jobs plus up to `spare` prefetched ones without
 * metadata.
 */
export async function prepareServerTake(session: Session, most: number, spare = 0): Promise<ClaimAttempt> {
  const { records, world, served, mark, batching } = session
  const { lease } = await acquireSessionLease(session)
  const own = `${mark}-${served.asked++}`
  const queue = records.nameBytes
  // The setting may have changed while the lease was granted.
  const packs = batching.isOn
  const allowed = packs ? spare : Math.min(spare, MAX_JOBS_PER_TAKE - most)
  // Servers without flow control reject this field.
  const appliesDefaults = served.isControlled && session.settings.defaults !== undefined
  const take: Operation<TakeResponse> = {
    request: {
      type: 'take',
      take: { queue, lease: lease.id, mark: own, most, spare: allowed, ttl: 0, packs, appliesDefaults },
    },
    read: (response) => expected(response, 'take').take,
  }
  return {
    lease,
    operations: [take],
    settle([result]) {
      const { jobs, isPreparing, waiting, settings, isBatched = false, isControlled = false } = result as TakeResponse
      served.isOn = !isPreparing
      served.isControlled = isControlled
      if (isPreparing) served.notBeforeMs = world.clock.monotonicMs() + PREPARING_MS
      served.isEmpty = !isPreparing && waiting === 0 && jobs.length < most
      served.waiting = waiting
      if (!isPreparing) {
        session.settings = settingsOf(settings)
        batching.isOn = isBatched
      }
      const batch = batchName(lease.id, own)
      const prefixBytes = keyIn(records.jobs, '').length
      const taken = jobs.flatMap(({ job, about, isPacked }) =>
        job === undefined
          ? []
          : [
              {
                job: storedJobOf(job, prefixBytes),
                about: about && aboutOf(session, about),
                batch: isPacked === true ? batch : undefined,
              },
            ],
      )
      const foreign = taken.find(({ job }) => isNested(job.key))
      if (foreign !== undefined) {
        // A claimed job belongs to another queue under this one's key prefix: start no job, and release all these
        // claims later.
        served.lost.set(own, world.clock.monotonicMs() + LOST_MS)
        throw nestedIn(records, foreign.job.key)
      }
      return taken
    },
    giveUp: () => void served.lost.set(own, world.clock.monotonicMs() + LOST_MS),
  }
}

/**
 * If the error means that server-side dispatch is unavailable, switches to client-side dispatch and returns true.
 * Nothing was written in that case.
 */
export function fallBackIfUnsupported({ served, world }: Session, error: unknown): boolean {
  if (!(error instanceof SkeinError && ['unimplemented', 'permission-denied'].includes(error.code))) return false
  served.isOn = false
  served.isControlled = false
  served.refusal = error
  served.notBeforeMs = world.clock.monotonicMs() + RETRY_UNSUPPORTED_MS
  return true
}

function storedJobOf({ key, value, modRevision }: KeyValue, prefixBytes: number): StoredJob {
  return { key: text(key.subarray(prefixBytes)), keyBytes: key, bytes: value, modRevision }
}

/**
 * Decodes job metadata without the due time: the servers found the job due, and a skewed local clock must not delay it
 * again.
 */
function aboutOf({ records }: Session, kv: KeyValue): Entry<JobMetadata> {
  const range = { kvs: [kv], more: false, count: 1 }
  const entry = records.about.op.get('').read({ type: 'range', range }) as Entry<JobMetadata>
  const { atMs: _atMs, ...value } = entry.value
  return { ...entry, value }
}

/**
 * Releases job claims whose response was lost. No worker runs those jobs, but the claims' lease is still kept alive.
 */
async function releaseOrphanedClaims({ client, records, served, ground, world }: Session): Promise<void> {
  const nowMs = world.clock.monotonicMs()
  for await (const { key, lease, createRevision, bytes } of records.claims.scan()) {
    if (lease !== ground?.lease.id || !served.lost.has(readClaim(text(bytes)).mark)) continue
    const isSame = records.claims.when(key).createRevision.equals(createRevision)
    await client.txn().if(isSame).do(records.claims.op.delete(key)).commit()
  }
  const prefix = `${leaseName(ground?.lease.id ?? 0n)}/`
  for await (const { key: batch } of records.held.scan({ from: prefix, to: `${prefix.slice(0, -1)}0`, keysOnly: true }))
    if (served.lost.has(batch.slice(prefix.length)))
      await client
        .txn()
        .do(packedOperation(records, 'release', { batch }))
        .commit()
  for (const [mark, untilMs] of served.lost) if (untilMs < nowMs) served.lost.delete(mark)
}
