/**
 * Checks recorded leases, one per key. `grant` takes a TTL in milliseconds, `renew` and `revoke` take nothing, and
 * `look` returns whether the lease exists. All events need timestamps from one clock.
 */
import type { Evidence } from '../guarantees/evidence.ts'
import { checkLeaseEnd } from '../guarantees/lease.ts'
import { printEdn } from './edn.ts'
import { byObject, type CoordinationResult } from './coordination.ts'
import { argumentsOf, type Recorded } from './operations.ts'
import { HistoryParseError } from './parse-error.ts'

export type LeaseOptions = {
  /** How long a lease may outlive its TTL, in milliseconds. Default 10000. */
  readonly lateMs?: number
}

/** A lease operation with timestamps. `endedMs` is Infinity if its outcome is unknown. */
type TimedOperation = Recorded & { readonly invokedMs: number; readonly endedMs: number }
type Lease = {
  grant: TimedOperation | undefined
  readonly renewals: TimedOperation[]
  readonly revocations: TimedOperation[]
  readonly looks: TimedOperation[]
}

export const LATE_MS = 10_000

/** Checks that no lease expires early, expires too late or reappears. Throws `HistoryParseError`. */
export function checkRecordedLeases(
  recorded: Iterable<Recorded>,
  { lateMs = LATE_MS }: LeaseOptions,
): CoordinationResult {
  const leases = byObject((): Lease => ({ grant: undefined, renewals: [], revocations: [], looks: [] }))
  for (const untimed of recorded) {
    const { f, key, end, line } = untimed
    if (key === undefined) throw new HistoryParseError(line, 'a lease is named by its :key')
    const one = timed(untimed)
    const lease = leases.of(printEdn(key))
    if (f === 'grant') {
      if (lease.grant !== undefined)
        throw new HistoryParseError(line, `lease ${printEdn(key)} is granted again: each grant needs a key of its own`)
      lease.grant = one
    } else if (f === 'renew') lease.renewals.push(one)
    else if (f === 'revoke') {
      // A failed revoke does not explain a missing lease.
      if (end !== 'fail') lease.revocations.push(one)
    } else if (f !== 'look') throw new HistoryParseError(line, `:${f} is not one of :grant, :renew, :revoke, :look`)
    else if (end === 'ok') lease.looks.push(one)
  }
  const found = [...leases.all].flatMap(([name, lease]) => checkLease(name, lease, lateMs))
  const isSeen = [...leases.all.values()].some(({ looks }) => looks.length > 0)
  return { objects: leases.all.size, found, undecided: isSeen ? undefined : 'no process ever looked up a lease' }
}

function timed(one: Recorded): TimedOperation {
  const { invokedMs, end, line } = one
  const endedMs = end === 'info' ? Number.POSITIVE_INFINITY : one.endedMs
  if (invokedMs === undefined || endedMs === undefined)
    throw new HistoryParseError(line, 'an event without :time, which the lease checker needs')
  return { ...one, invokedMs, endedMs }
}

/**
 * Computes a lease's latest possible expiry as of each `look` (a read of whether it exists). Must be queried in order
 * of completion.
 */
function createExpiryBound(
  { renewals, looks }: Lease,
  grant: TimedOperation,
  ttlMs: number,
  lateMs: number,
): { before(look: TimedOperation): { readonly latest: TimedOperation; readonly untilMs: number } } {
  /**
   * The latest possible time of the last grant or renewal. Any sighting of the lease also bounds an indeterminate
   * grant.
   */
  let lastMs = grant.endedMs
  for (const one of [...renewals, ...looks]) if (isPositive(one)) lastMs = Math.min(lastMs, one.endedMs)
  let latest = grant
  const unanswered: TimedOperation[] = []
  let at = 0
  return {
    before(look) {
      for (let next = renewals[at]; next !== undefined && next.invoked < look.completed; next = renewals[++at]) {
        if (next.end === 'info') unanswered.push(next)
        if (next.end !== 'ok' || next.endedMs < lastMs) continue
        latest = next
        lastMs = next.endedMs
      }
      let untilMs = lastMs + ttlMs
      // An indeterminate renewal may extend a live lease, but cannot revive an expired one.
      for (const { invokedMs } of unanswered) if (invokedMs <= untilMs + lateMs) untilMs += lateMs + ttlMs
      return { latest, untilMs }
    },
  }
}

/** Whether the operation proves that the lease existed. */
const isPositive = ({ f, end, response: said }: TimedOperation): boolean =>
  end === 'ok' && (f !== 'look' || (said.kind === 'boolean' && said.value))

/**
 * Checks that a missing lease did not expire early and does not reappear. An indeterminate grant may take effect until
 * the lease is first seen; its TTL counts from the invocation. `renewals` must be sorted by invocation, `looks` by
 * completion.
 */
function checkAbsence(name: string, grant: TimedOperation, ttlMs: number, lease: Lease): Evidence<TimedOperation>[] {
  const { renewals, revocations, looks } = lease
  const proofs = [grant, ...renewals, ...looks].filter(isPositive).sort((a, b) => a.completed - b.completed)
  const [proof] = proofs
  if (proof === undefined) return []
  const revokedAt = Math.min(...revocations.map(({ invoked }) => invoked))
  const found: Evidence<TimedOperation>[] = []
  let confirmed = grant
  let gone: TimedOperation | undefined
  let at = 0
  for (const look of looks) {
    // A read may find no lease if it began before the lease was known to exist.
    if (isPositive(look) || look.invoked < proof.completed) continue
    gone ??= look
    for (let next = renewals[at]; next !== undefined && next.invoked < look.completed; next = renewals[++at])
      if (next.end === 'ok') confirmed = next
    const hold = { lease: name, holder: confirmed.process, ttlMs, isRevoked: revokedAt < look.completed }
    const early = checkLeaseEnd({ ...hold, validUntilMs: confirmed.invokedMs + ttlMs }, look.endedMs, 'it was gone', 1)
    const witness = confirmed.end === 'ok' ? [confirmed, look] : [confirmed, proof, look]
    found.push(...early.map(({ problem }) => ({ problem, witness })))
  }
  const absent = gone
  const back = absent && proofs.find(({ invoked }) => invoked > absent.completed)
  if (absent !== undefined && back !== undefined)
    found.push({ problem: `lease-immortal: lease ${name} was there after it was gone`, witness: [proof, absent, back] })
  return found
}

function checkLease(name: string, lease: Lease, lateMs: number): readonly Evidence<TimedOperation>[] {
  const { grant, renewals, revocations, looks } = lease
  const [someone] = [...renewals, ...revocations, ...looks]
  if (grant === undefined) throw new HistoryParseError(someone?.line ?? 1, `lease ${name} is never granted here`)
  const request = argumentsOf(grant)
  const ttlMs = request.kind === 'number' ? Number(request.text) : Number.NaN
  if (!(ttlMs > 0)) throw new HistoryParseError(grant.line, `a :grant asks for milliseconds, not ${printEdn(request)}`)
  renewals.sort((a, b) => a.invoked - b.invoked)
  const gone = revocations.filter(({ end }) => end === 'ok').sort((a, b) => a.completed - b.completed)[0]
  looks.sort((a, b) => a.completed - b.completed)
  for (const { response: said, endLine } of looks)
    if (said.kind !== 'boolean') throw new HistoryParseError(endLine, 'a :look answers true or false')
  const found = checkAbsence(name, grant, ttlMs, lease)
  const kept = createExpiryBound(lease, grant, ttlMs, lateMs)
  for (const look of looks.filter(isPositive)) {
    const { latest, untilMs } = kept.before(look)
    const lateBy = look.invokedMs - untilMs
    if (gone !== undefined && gone.completed < look.invoked)
      found.push({ problem: `lease-immortal: lease ${name} was there after it was revoked`, witness: [gone, look] })
    else if (lateBy > lateMs)
      found.push({
        problem: `lease-immortal: lease ${name} was there ${lateBy.toFixed(0)} ms after its TTL`,
        witness: [latest, look],
      })
  }
  return found
}
