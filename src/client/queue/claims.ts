/** Job claims. A claim is a key with the worker's lease, or an entry of its batch, which the server writes for a `take`. */
import { failure, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { isPlainAttempt, type JobDefaults } from '../../protocol/wire/index.ts'
import type { Entry } from '../keys/entry.ts'
import type { Lease } from '../base/lease-types.ts'
import type { Comparison, Operation } from '../keys/transaction.ts'
import { stillExists } from '../locks/wait-queue.ts'
import { attemptsOf, freeStallsOf, plainMetadata, type JobMetadata } from './job-metadata.ts'
import { keyIn, type Records } from './key-layout.ts'
import type { Batching } from './packed.ts'
import type { StepRecord } from './steps/format.ts'

/** What a worker needs of a job's key. A whole `Entry` is costly to create for every job. */
export type StoredJob = Pick<Entry<Uint8Array>, 'key' | 'keyBytes' | 'modRevision'> & {
  /** `Job.setValue` replaces it. */
  bytes: Uint8Array
}

/** A claimed job, as read by the claiming transaction. */
export type Taken = {
  readonly job: StoredJob
  readonly about: Pick<Entry<JobMetadata>, 'value' | 'version'> | undefined
  /** The name of the job's batch, if it is packed. */
  readonly batch?: string | undefined
  /** When the job's key was created, if that was its push and the servers have reported it. */
  readonly createdMs?: number | undefined
}

/** A job that this client has claimed. */
export type Claim = Taken & {
  readonly lease: Lease
  /** The revision of the claim. */
  readonly token: number
  readonly sinceMs: number
  /** The queue's default options at the claim. They apply if the job has no metadata. */
  readonly defaults: JobDefaults | undefined
  /** Holds as long as the claim does. */
  readonly held: Comparison
  /** The stored steps by name, if the job has any. */
  readonly steps?: ReadonlyMap<string, StepRecord>
}

/** The operations that claim jobs in a transaction. Call either `settle` or `giveUp` afterwards. */
export type ClaimRequest<Claimed> = {
  readonly operations: readonly Operation<unknown>[]
  readonly settle: (results: readonly unknown[], revision: number) => Claimed
  /** Without an error, the transaction's compares have failed. */
  readonly giveUp: (error?: unknown) => void
}

export function claimOf(
  records: Records,
  { job, about, batch, createdMs }: Taken,
  { lease, token, sinceMs, defaults }: Omit<Claim, keyof Taken | 'held'>,
): Claim {
  const exists = stillExists({ key: keyIn(records.claims, job.key), token })
  const held = { space: records.space, compare: batch === undefined ? exists : { ...exists, batch } }
  return { job, about, batch, createdMs, lease, token, sinceMs, defaults, held }
}

/** The job's metadata, or what it would be for a plain job. */
export const metadataOf = ({ about, defaults }: Claim): JobMetadata => about?.value ?? plainMetadata(defaults)

/** The number of the claim's attempt, from 1. */
export const attemptOf = ({ about }: Claim): number => (about === undefined ? 1 : attemptsOf(about))

/** Whether a worker may hold such a job without running it. Losing the worker costs the job an attempt. */
export function mayPrefetch({ isOn }: Batching, { about, batch }: Claim): boolean {
  if (about === undefined || isPlainAttempt(about.value, attemptsOf(about))) return true
  return isOn && batch !== undefined && about.value.attempts > 1
}

/** The attempt after which the job is dead-lettered, unless it loses more workers. */
export function maxAttemptsOf(claim: Claim): number {
  const metadata = metadataOf(claim)
  return metadata.attempts + freeStallsOf(metadata, attemptOf(claim))
}

/** The push time that the job's id does not have, as a field for the records that outlive its key. */
export function pushTimeField({ about, createdMs }: Claim): { readonly pushedMs?: number } {
  const atMs = about?.value.pushedMs ?? createdMs
  return atMs === undefined ? {} : { pushedMs: atMs }
}

export function lost(id: string): SkeinError {
  return new SkeinError(failure('lease-lost', `the job ${id} is not this worker's any more`))
}

/** How much of a worker's name goes into its claim marker. Servers reject markers longer than 256 characters. */
const MAX_NAME_LENGTH = 64

/** Builds a worker's unique claim marker. It includes the worker's name and has no spaces. */
export function markOf(name: string | undefined, random: string): string {
  // Servers take the bare number for a worker before 0.3.0, and do not pack its queue.
  if (name === undefined) return `${random}x`
  // Truncating the name can split a surrogate pair, which UTF-8 turns into U+FFFD. Convert now, so the marker reads
  // back equal.
  const short = text(utf8(name.slice(0, MAX_NAME_LENGTH)))
  return `${short.replaceAll('%', '%25').replaceAll(' ', '%20')}/${random}`
}

/** Extracts the worker's name from a claim marker. Clients before 0.3.0 write none. */
function nameIn(mark: string): string | undefined {
  const end = mark.lastIndexOf('/')
  return end < 0 ? undefined : mark.slice(0, end).replaceAll('%20', ' ').replaceAll('%25', '%')
}

/**
 * Formats the value of a job's claim key: the worker's marker, the claim time by its clock, and optional progress JSON.
 */
export function claimText(mark: string, sinceMs: number, progressJson?: string): string {
  const fields = [mark, String(Math.round(sinceMs))]
  if (progressJson !== undefined) fields.push(progressJson)
  return fields.join(' ')
}

/** Parses the value of a job's claim key. Clients of version 0.1.0 write only the worker's marker. */
export function readClaim(claim: string): {
  readonly mark: string
  readonly worker: string | undefined
  readonly sinceMs: number | undefined
  readonly progress: unknown
} {
  const [mark = '', since, ...rest] = claim.split(' ')
  const progressText = rest.join(' ')
  // Clients before 0.4.0 write an empty string for progress that JSON cannot represent.
  const progress: unknown = progressText === '' ? undefined : JSON.parse(progressText)
  return { mark, worker: nameIn(mark), sinceMs: since === undefined ? undefined : Number(since), progress }
}
