/**
 * Periodic hash check across replicas. The leader hashes its keys at a revision, collects the same hash from all
 * members, and raises CORRUPT for those that differ from the majority (even itself) or, without a majority, from the
 * leader.
 *
 * Only hashes with equal revision and compacted revision are compared; lagging or silent members are skipped. The
 * task fails while a member is skipped again and again. Source: etcd 3.4 `etcdserver/corrupt.go`, and etcd 3.5 for the majority rule.
 */
import { err, failure, ok, type GroupId, type MemberId, type Result } from '../../../platform/base/index.ts'
import type { KeysHash } from '../../../storage/mvcc/index.ts'
import type { StepDone, Tasks, Uptime } from '../../../platform/tasks/index.ts'
import type { PeerFrame } from '../../../protocol/wire/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import { isComparable, type DefinitionsHash, type DefinitionsSample } from './index-definitions.ts'

/** How long the leader waits for members' hashes; hashing a large store is slow. */
const RESPONSE_TIMEOUT_MS = 60_000
const POLL_MS = 10_000
/** Servers may restart more often than the check's interval. */
const MAX_FIRST_DELAY_MS = 300_000

/** One skip is routine: the member lagged, or a compaction came in between. */
const MAX_SKIPPED_ROUNDS = 3

export type HashCheckHost = {
  readonly group: GroupId
  readonly self: MemberId
  readonly leads: () => boolean
  readonly uptime: Uptime
  readonly others: () => readonly MemberId[]
  readonly hash: (revision: number, done: (result: Result<KeysHash>) => void) => void
  /** Undefined while a write or a restore is incomplete. */
  readonly definitions: () => DefinitionsSample | undefined
  readonly send: (to: MemberId, frame: PeerFrame) => void
  readonly raise: (member: MemberId) => void
}

export interface HashCheck {
  onRequest(from: MemberId, frame: Extract<PeerFrame, { type: 'hashRequest' }>): void
  onReply(from: MemberId, frame: Extract<PeerFrame, { type: 'hashReply' }>): void
  onIndexHash(from: MemberId, frame: Extract<PeerFrame, { type: 'indexHash' }>): void
  close(): void
}

type Round = {
  readonly id: number
  readonly own: KeysHash
  readonly members: readonly MemberId[]
  readonly replies: Map<MemberId, KeysHash | undefined>
  readonly ownDefinitions: DefinitionsSample | undefined
  readonly definitions: Map<MemberId, DefinitionsHash>
  readonly timer: Timer
  readonly ended: StepDone
}

/** If `everyMs` is undefined, this server never starts a hash check but still answers hash requests. */
export function createHashCheck(
  world: World,
  { tasks, everyMs }: { readonly tasks: Tasks | undefined; readonly everyMs: number | undefined },
  host: HashCheckHost,
): HashCheck {
  let round: Round | undefined
  let nextId = 1
  let isClosed = false

  /** How many rounds in a row have skipped each member. */
  let skips = new Map<MemberId, number>()

  const outcome = (): Result<void> => {
    if (!host.leads()) skips.clear()
    const skipped = host.others().filter((member) => (skips.get(member) ?? 0) >= MAX_SKIPPED_ROUNDS)
    if (skipped.length === 0) return ok()
    const names = skipped.map((member) => member.toString(16)).join(', ')
    return err(
      failure('timed-out', `the last ${MAX_SKIPPED_ROUNDS} hash checks could not compare the replica ${names}`),
    )
  }

  const startRound = (ended: StepDone): void => {
    if (!host.leads()) return ended(outcome())
    // Before the keys, so that a replica which has reached their revision is seldom behind this sample.
    const ownDefinitions = host.definitions()
    return host.hash(0, (own) => {
      if (isClosed || !own.ok || !host.leads()) return ended(own)
      const members = host.others()
      const id = nextId++
      const timer = world.clock.setTimer(RESPONSE_TIMEOUT_MS, finishRound)
      round = { id, own: own.value, members, replies: new Map(), ownDefinitions, definitions: new Map(), timer, ended }
      for (const member of members)
        host.send(member, { type: 'hashRequest', group: host.group, id, revision: own.value.revision })
      if (members.length === 0) finishRound()
    })
  }

  const finishRound = (): void => {
    if (round === undefined) return
    const { own, members, replies, ownDefinitions, definitions, timer, ended } = round
    round = undefined
    timer.cancel()
    if (everyMs !== undefined && everyMs > POLL_MS) host.uptime.timers('hash-check')?.start('interval', everyMs)
    if (isClosed || !host.leads()) return ended()
    compareDefinitions(world, host, ownDefinitions, definitions)
    const compared = new Map<MemberId, number>([[host.self, own.hash]])
    for (const [member, reply] of replies) {
      const isSame = reply?.revision === own.revision && reply.compactedRevision === own.compactedRevision
      if (isSame) compared.set(member, reply.hash)
    }
    skips = new Map(members.map((member) => [member, compared.has(member) ? 0 : (skips.get(member) ?? 0) + 1]))
    ended(outcome())
    const { revision, compactedRevision } = own
    const details = { revision, compactedRevision, compared: compared.size, of: members.length + 1 }
    if (compared.size === 1 && members.length > 0)
      return world.diagnostics.log('info', 'replicas-not-compared', details)
    const divergent = divergentMembers(compared, host.self)
    if (divergent.length === 0) return world.diagnostics.log('info', 'replicas-compared', details)
    for (const member of divergent) {
      const hashes = { hash: compared.get(member), leaderHash: own.hash }
      world.diagnostics.log('error', 'replica-differs', { member: member.toString(16), ...hashes, ...details })
      host.raise(member)
    }
  }

  const isDue = (intervalMs: number): boolean => {
    if (intervalMs <= POLL_MS) return true
    const timers = host.uptime.timers('hash-check')
    if (timers === undefined) return false
    const firstDelayMs = Math.min(intervalMs, MAX_FIRST_DELAY_MS)
    if (timers.ageMs('interval') === undefined)
      timers.start('interval', intervalMs, intervalMs - firstDelayMs + POLL_MS)
    return timers.wait('interval', intervalMs) >= intervalMs
  }

  const task =
    everyMs === undefined
      ? undefined
      : tasks?.begin({
          name: 'compare-replicas',
          everyMs: Math.min(everyMs, POLL_MS),
          step: (ended) => (isDue(everyMs) ? startRound(ended) : ended(outcome())),
        })
  return {
    onRequest(from, { id, revision }) {
      host.hash(revision, (result) => {
        if (isClosed) return
        const sample = host.definitions()
        if (sample !== undefined)
          host.send(from, {
            type: 'indexHash',
            group: host.group,
            id,
            appliedIndex: sample.appliedIndex,
            hash: sample.hash,
          })
        const frame = { type: 'hashReply', group: host.group, id } as const
        if (result.ok) host.send(from, { ...frame, result: result.value })
        else host.send(from, { ...frame, failure: { code: result.error.code, message: result.error.message } })
      })
    },
    onReply(from, frame) {
      if (round === undefined || frame.id !== round.id || !round.members.includes(from)) return
      if (frame.failure !== undefined) {
        const why = failure(frame.failure.code, frame.failure.message)
        world.diagnostics.log('info', 'replica-not-compared', { member: from.toString(16), why: why.message })
      }
      round.replies.set(from, frame.result)
      if (round.replies.size === round.members.length) finishRound()
    },
    onIndexHash(from, frame) {
      if (frame.id === round?.id && round.members.includes(from)) round.definitions.set(from, frame)
    },
    close() {
      isClosed = true
      task?.end()
      round?.timer.cancel()
    },
  }
}

function compareDefinitions(
  world: World,
  host: HashCheckHost,
  first: DefinitionsSample | undefined,
  replies: ReadonlyMap<MemberId, DefinitionsHash>,
): void {
  const last = host.definitions()
  if (first === undefined || last === undefined) return
  const compared = new Map<MemberId, number>([[host.self, last.hash]])
  for (const [member, reply] of replies) if (isComparable(reply, first, last)) compared.set(member, reply.hash)
  for (const member of divergentMembers(compared, host.self)) {
    world.diagnostics.log('error', 'index-definitions-differ', { member: member.toString(16) })
    host.raise(member)
  }
}

/** Returns the members whose hash differs from that of the majority or, if there is no majority, from the leader's. */
export function divergentMembers(hashes: ReadonlyMap<MemberId, number>, leader: MemberId): MemberId[] {
  const votes = new Map<number, number>()
  for (const hash of hashes.values()) votes.set(hash, (votes.get(hash) ?? 0) + 1)
  const majority = [...votes].find(([, count]) => count * 2 > hashes.size)
  const expectedHash = majority === undefined ? hashes.get(leader) : majority[0]
  return [...hashes].filter(([, hash]) => hash !== expectedHash).map(([member]) => member)
}
