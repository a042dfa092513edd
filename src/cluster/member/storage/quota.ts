/**
 * Enforces the quota of a space. In a cluster that has only the space `default`, this is etcd's quota of the database,
 * and the size of its files counts. If there are more spaces, each has the whole quota to itself, and the bytes that it
 * has stored count.
 *
 * Before this server proposes a write that adds data, it checks the size. If the write would exceed the quota, it is
 * refused, and the alarm NOSPACE is raised through the log. From then on every server refuses further writes until an
 * operator disarms the alarm. Deleted data frees space only after compaction, and in the database's files only after
 * defragmentation.
 *
 * If old history is compacted automatically, writes wait for that when the quota is nearly reached. Then the space in
 * use counts instead of the files, which never become smaller but whose free pages are used again.
 *
 * In the space for files, the last sixteenth is for writes that free something. Otherwise nothing could be deleted once it
 * is full, because a deletion also writes what else has to go.
 *
 * Bounds: writes on their way to being applied are not counted, so the quota may be exceeded by their size. Source:
 * etcd 3.4 `etcdserver/quota.go`, `etcdserver/api/v3rpc/quota.go`.
 */
import type { Failure, MemberId } from '../../../platform/base/index.ts'
import { failure } from '../../../platform/base/index.ts'
import type { History } from './history.ts'
import type { StoredBytes } from './stored-bytes.ts'
import type { Admitted, Fit, WaitingHost } from './waiting-writes.ts'
import { createWaitingWrites } from './waiting-writes.ts'
import type { AlarmMember } from '../../../protocol/etcd/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { ALARM_ACTION, ALARM_TYPE, encodeAlarmRequest } from '../../../protocol/etcd/index.ts'

/** The default of etcd. */
export const DEFAULT_QUOTA_BYTES: number = 2 * 1024 * 1024 * 1024

/** From this part of the quota on, writes wait while compaction makes room. */
const TIGHT = 15 / 16
/** Up to this part of the quota a space takes any write that keeps a rest for those that free something. */
const FOR_ALL = 15 / 16
/** Up to this part it takes those that free something later. The rest is for what they wait for. */
const FOR_LATER = 31 / 32
/**
 * Free pages cannot be used again while a backup reads them, so the file may grow although little of it is in use. It
 * may exceed the quota by this factor.
 */
const MOST_FILE = 5 / 4

/** What counts of a write if little room is left. */
export type Weighed = {
  /** Whether the write makes keys larger. Only parts of wide spaces ask. */
  readonly grows?: () => boolean
  /** When the write makes room, although it adds something. */
  readonly frees?: 'now' | 'later' | undefined
}

/** `told` is what the server says that sends the write. */
export const freesOf = (told: string | undefined): Weighed['frees'] =>
  told === undefined ? undefined : told === 'later' ? 'later' : 'now'

export interface Quota {
  /** The quota in bytes. Infinity if there is none. */
  readonly limitBytes: number
  /**
   * Decides about a write that adds this many bytes. Calls back with the reason if it is refused, and with undefined if
   * it is not.
   */
  admit(costBytes: number, done: (refusal: Failure | undefined) => void, write?: Weighed): void
  /** Refuses the writes that wait. */
  close(): void
}

export type QuotaHost = {
  readonly self: MemberId
  /** Whether a rest of the quota is for writes that free something. */
  readonly keepsRest?: boolean
  /** Returns the size of the whole database that counts for the quota. */
  readonly sizeBytes: () => number
  /** Returns how much of the database is in use. */
  readonly usedBytes: () => number
  /** Returns the size of the database's file, without what has yet to be written to it. */
  readonly fileBytes: () => number
  /** The automatic compaction of old history, which makes room. Undefined if there is none. */
  readonly history: (Pick<WaitingHost, 'makeRoom' | 'flush'> & Pick<History, 'look'> & Pick<World, 'clock'>) | undefined
  /** Returns what counts the bytes of this space alone. Returns undefined if there is no other space. */
  readonly own: () => Pick<StoredBytes, 'measure'> | undefined
  readonly alarms: () => readonly AlarmMember[]
  /** Proposes the alarm, unless the space has no alarms. Calls back in any case. */
  readonly raise: (request: Uint8Array, done: () => void) => void
}

/** Returns the quota that the option `quotaBytes` means, as in etcd. */
export function quotaOf(quotaBytes: number | undefined): number {
  const asked = quotaBytes ?? 0
  return asked < 0 ? Number.POSITIVE_INFINITY : asked === 0 ? DEFAULT_QUOTA_BYTES : asked
}

export function createQuota(quotaBytes: number | undefined, host: QuotaHost): Quota {
  const limitBytes = quotaOf(quotaBytes)
  /** Clients whose writes were refused. They are answered once the alarm is raised, so that they can find it. */
  let waiting: (() => void)[] = []

  const isRaised = (): boolean =>
    host.alarms().some(({ memberId, alarm }) => memberId === host.self && alarm === ALARM_TYPE.nospace)

  const raise = (then: () => void): void => {
    if (isRaised()) return then()
    waiting.push(then)
    if (waiting.length > 1) return
    const request = { action: ALARM_ACTION.activate, memberId: host.self, alarm: ALARM_TYPE.nospace }
    host.raise(encodeAlarmRequest(request), () => {
      const told = waiting
      waiting = []
      for (const tell of told) tell()
    })
  }

  /** Judges writes that may use the quota up to this size. */
  const createGate = (mostBytes: number): Pick<Quota, 'admit' | 'close'> => {
    const refuse = (what: string, size: number, costBytes: number, done: Admitted): void => {
      const text = `the ${what} has ${size} bytes, the write may add ${costBytes}, and the quota is ${limitBytes}`
      const rest = mostBytes < limitBytes ? ', of which a sixteenth is for deletions' : ''
      raise(() => done(failure('quota-exceeded', text + rest)))
    }

    const admit = (costBytes: number, done: Admitted): void => {
      const sizeBytes = host.sizeBytes()
      if (sizeBytes + costBytes < mostBytes) return done(undefined)
      const own = host.own()
      // While the alarm is raised, the write is refused in any case.
      if (own === undefined || isRaised()) return refuse('database', sizeBytes, costBytes, done)
      return own.measure(mostBytes, costBytes, (size) =>
        size + costBytes < mostBytes ? done(undefined) : refuse('space', size, costBytes, done),
      )
    }

    const judge = (costBytes: number, done: (fit: Fit) => void): void => {
      const sizeBytes = host.sizeBytes() + costBytes
      if (sizeBytes < mostBytes * TIGHT) return done('well')
      const own = host.own()
      if (own !== undefined)
        return own.measure(mostBytes, costBytes, (size) => done(size + costBytes < mostBytes ? 'well' : 'full'))
      const usedBytes = host.usedBytes() + costBytes
      if (usedBytes >= mostBytes || host.fileBytes() >= mostBytes * MOST_FILE) return done('full')
      return done(usedBytes < mostBytes * TIGHT ? 'well' : 'tight')
    }

    const { history } = host
    const waits =
      history &&
      createWaitingWrites(history, {
        ...history,
        judge,
        refuse: (costBytes, done) =>
          refuse(host.own() === undefined ? 'database' : 'space', host.usedBytes(), costBytes, done),
      })

    return {
      admit(costBytes, done) {
        if (costBytes === 0) return done(undefined)
        if (waits === undefined || isRaised()) return admit(costBytes, done)
        const sizeBytes = host.sizeBytes() + costBytes
        if (sizeBytes >= limitBytes / 2) history?.look()
        if (sizeBytes < mostBytes * TIGHT) return done(undefined)
        return waits.add(costBytes, done)
      },
      close: () => waits?.close(),
    }
  }

  const whole = createGate(limitBytes)
  const gate = (part: number): typeof whole => (host.keepsRest === true ? createGate(limitBytes * part) : whole)
  const gates = { now: whole, later: gate(FOR_LATER), never: gate(FOR_ALL) }
  return {
    limitBytes,
    admit: (costBytes, done, write) => gates[write?.frees ?? 'never'].admit(costBytes, done),
    close() {
      for (const one of Object.values(gates)) one.close()
    },
  }
}
