/**
 * The storage quota of a space. With only `default`, it is etcd's backend quota on the database size. With more spaces,
 * each gets the full quota for its own stored bytes.
 *
 * A write that adds data is checked before proposal. If it exceeds the quota, it is rejected and the NOSPACE alarm is
 * raised through the log, blocking writes on all servers until an operator or `quota-monitor.ts` disarms it. Deletes
 * free space only after compaction, and shrink the files only after defragmentation.
 *
 * With default compaction, writes near the quota wait for it, and bytes in use count instead of file size, since free
 * pages are reused.
 *
 * While a history pin holds that compaction back, writes are rejected without an alarm.
 *
 * Writes that free space, now or by finishing a job, may exceed the quota by about a quarter (`admission.ts`). The object
 * metadata space has a quota of its own, and also reserves the last sixteenth for them.
 *
 * In-flight writes are not counted and may overshoot the quota. Source: etcd 3.4 `etcdserver/quota.go`,
 * `etcdserver/api/v3rpc/quota.go`.
 */
import { failure, SERVER_DEFAULTS, type Failure, type MemberId } from '../../../platform/base/index.ts'
import type { ServerOptions } from '../types.ts'
import type { Compactor } from './compactor.ts'
import { MAX_OVERSHOOT_FACTOR, type SpaceSize } from './space-size.ts'
import { createWaitingWrites, type Admitted, type Fit, type WaitingHost } from './quota-wait-queue.ts'
import { describePin, OBJECT_METADATA_SPACE, type HistoryPin } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { ALARM_ACTION, ALARM_TYPE, ALARM_REQUEST, type AlarmMember } from '../../../protocol/etcd/index.ts'

/** The default of etcd's `--quota-backend-bytes`. */
export const DEFAULT_QUOTA_BYTES: number = SERVER_DEFAULTS.quotaBytes

/** Quota fraction from which writes wait for compaction. */
const TIGHT_FRACTION = 15 / 16
/** Fraction of the quota available to ordinary writes in a space that reserves the rest for deletes. */
const ORDINARY_FRACTION = 15 / 16
/**
 * The limits of writes that lead to a later deletion, and of those that free space at once. Both lie beyond what ordinary
 * writes can reach during a slow scan.
 */
const FREES_LATER_FRACTION = MAX_OVERSHOOT_FACTOR
const FREES_NOW_FRACTION = MAX_OVERSHOOT_FACTOR + 1 / 32
/** Allowed ratio of file size to quota. The file can grow while a backup pins free pages. */
const MAX_FILE_FACTOR = 5 / 4

/** Properties of a write that decide whether it is admitted when the quota is nearly used up. */
export type WriteTraits = {
  /** Whether the write grows the stored data. Used only for shards. */
  readonly grows?: () => boolean
  /** Whether the write frees space, now or later, despite adding bytes. */
  readonly frees?: 'now' | 'later' | undefined
}

/** Parses the gRPC metadata `FREES_METADATA`, by which a server marks its write as freeing space now or later. */
export const freesOf = (event: string | undefined): WriteTraits['frees'] =>
  event === undefined ? undefined : event === 'later' ? 'later' : 'now'

export interface Quota {
  /** The quota in bytes. Infinity if there is none. */
  readonly limitBytes: number
  /** Admission check for a write that adds `costBytes`. Calls back with an error, or undefined if admitted. */
  admit(costBytes: number, done: (refusal: Failure | undefined) => void, write?: WriteTraits): void
  /** Rejects all writes that are waiting for quota. */
  close(): void
}

export type QuotaHost = {
  readonly self: MemberId
  /** Whether part of the quota is reserved for writes that free space. */
  readonly reservesForDeletes?: boolean
  /** Whether only bytes in use count. Otherwise a file that was once too large stays so until an operator defragments it. */
  readonly ignoresFreePages?: boolean
  /** Returns the size of the whole database that counts for the quota. */
  readonly sizeBytes: () => number
  readonly usedBytes: () => number
  /** The database file's size, excluding unflushed writes. */
  readonly fileBytes: () => number
  /** The quota-driven compactor. Undefined if an auto-compaction retention is configured instead. */
  readonly history:
    | (Pick<WaitingHost, 'makeRoom' | 'flush'> & Pick<Compactor, 'compactIfDue'> & Pick<World, 'clock'>)
    | undefined
  /** The size tracker of this space, or undefined if it is the only space. */
  readonly own: () => Pick<SpaceSize, 'measure'> | undefined
  /** The pin that holds back automatic compaction, if any. */
  readonly pin?: () => HistoryPin | undefined
  readonly alarms: () => readonly AlarmMember[]
  /** Proposes the NOSPACE alarm, if the space uses alarms. Always calls back. */
  readonly raise: (request: Uint8Array, done: () => void) => void
}

/** Interprets `quotaBytes` as etcd does: 0 is the default, negative is unlimited. */
export function quotaOf(quotaBytes: number | undefined): number {
  const configured = quotaBytes ?? 0
  return configured < 0 ? Number.POSITIVE_INFINITY : configured === 0 ? DEFAULT_QUOTA_BYTES : configured
}

/** The option that sets a space's quota, for `quotaOf`. */
export function quotaOptionOf(
  { quotaBytes, objectQuotaBytes = 0 }: Pick<ServerOptions, 'quotaBytes' | 'objectQuotaBytes'>,
  space: string,
): number | undefined {
  return space === OBJECT_METADATA_SPACE && objectQuotaBytes !== 0 ? objectQuotaBytes : quotaBytes
}

export function createQuota(quotaBytes: number | undefined, host: QuotaHost): Quota {
  const limitBytes = quotaOf(quotaBytes)
  /** Quota errors held back until the NOSPACE alarm is raised, so that a rejected client can already see the alarm. */
  let waiting: (() => void)[] = []

  const isRaised = (): boolean =>
    host.alarms().some(({ memberId, alarm }) => memberId === host.self && alarm === ALARM_TYPE.nospace)

  const raise = (then: () => void): void => {
    if (isRaised()) return then()
    waiting.push(then)
    if (waiting.length > 1) return
    const request = { action: ALARM_ACTION.activate, memberId: host.self, alarm: ALARM_TYPE.nospace }
    host.raise(ALARM_REQUEST.encode(request), () => {
      const event = waiting
      waiting = []
      for (const callback of event) callback()
    })
  }

  /** Creates the admission check for writes that may fill the space up to `maxBytes`. */
  const createGate = (maxBytes: number): Pick<Quota, 'admit' | 'close'> => {
    const isStoppedByAlarm = (): boolean => maxBytes <= limitBytes && isRaised()
    const refuse = (subject: string, size: number, costBytes: number, done: Admitted): void => {
      const text = `the ${subject} has ${size} bytes, the write may add ${costBytes}, and the quota is ${limitBytes}`
      const reserveNote = maxBytes < limitBytes ? ', of which a sixteenth is for deletions' : ''
      const pin = host.pin?.()
      const refusal = failure('quota-exceeded', text + reserveNote + (pin === undefined ? '' : `; ${describePin(pin)}`))
      // Compaction frees space once the pin is gone, but an alarm would stay until an operator disarms it.
      if (pin !== undefined && host.history !== undefined) done(refusal)
      else raise(() => done(refusal))
    }

    const admit = (costBytes: number, done: Admitted): void => {
      const sizeBytes = host.sizeBytes()
      if (sizeBytes + costBytes < maxBytes) return done(undefined)
      if (host.ignoresFreePages === true && host.usedBytes() + costBytes < maxBytes) return done(undefined)
      const own = host.own()
      // While the NOSPACE alarm is raised the write is rejected anyway, so skip measuring the space's size.
      if (own === undefined || isStoppedByAlarm()) return refuse('database', sizeBytes, costBytes, done)
      return own.measure(maxBytes, costBytes, (size) =>
        size + costBytes < maxBytes ? done(undefined) : refuse('space', size, costBytes, done),
      )
    }

    /** What the last check found too large, for the error message. */
    let excess = { subject: 'database', sizeBytes: 0 }
    const checkFit = (costBytes: number, done: (fit: Fit) => void): void => {
      const full = (subject: string, sizeBytes: number): void => {
        excess = { subject, sizeBytes }
        done('full')
      }
      const sizeBytes = host.sizeBytes() + costBytes
      if (sizeBytes < maxBytes * TIGHT_FRACTION) return done('well')
      const own = host.own()
      if (own !== undefined)
        return own.measure(maxBytes, costBytes, (size) =>
          size + costBytes < maxBytes ? done('well') : full('space', size),
        )
      const usedBytes = host.usedBytes() + costBytes
      if (usedBytes >= maxBytes) return full('database', host.usedBytes())
      if (host.ignoresFreePages !== true && host.fileBytes() >= maxBytes * MAX_FILE_FACTOR)
        return full('fragmented database', host.fileBytes())
      return done(usedBytes < maxBytes * TIGHT_FRACTION ? 'well' : 'tight')
    }

    const { history } = host
    const waitQueue =
      history &&
      createWaitingWrites(history, {
        ...history,
        checkFit,
        refuse: (costBytes, done) => refuse(excess.subject, excess.sizeBytes, costBytes, done),
      })

    return {
      admit(costBytes, done) {
        if (costBytes === 0) return done(undefined)
        if (waitQueue === undefined || isStoppedByAlarm()) return admit(costBytes, done)
        const sizeBytes = host.sizeBytes() + costBytes
        if (sizeBytes >= limitBytes / 2) history?.compactIfDue()
        if (sizeBytes < maxBytes * TIGHT_FRACTION) return done(undefined)
        return waitQueue.add(costBytes, done)
      },
      close: () => waitQueue?.close(),
    }
  }

  const gates = {
    now: createGate(limitBytes * FREES_NOW_FRACTION),
    later: createGate(limitBytes * FREES_LATER_FRACTION),
    never: createGate(host.reservesForDeletes === true ? limitBytes * ORDINARY_FRACTION : limitBytes),
  }
  return {
    limitBytes,
    admit: (costBytes, done, write) => gates[write?.frees ?? 'never'].admit(costBytes, done),
    close() {
      for (const each of Object.values(gates)) each.close()
    },
  }
}
