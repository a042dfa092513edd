/**
 * Invariant: the catalogue's reason for adding or removing a replica was true when the home group's leader logged the
 * change. A needless move costs time and risks data.
 */
import { spaceId, type MemberId, type Term } from '../../platform/base/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import type { RaftBasicStatus } from '../../raft/index.ts'
import { createMembers, openCatalogue, type ReplicaObserver } from '../../replication/replica/index.ts'
import type { Command, SpaceChange, SpaceReplica, SpaceRecord } from '../../protocol/wire/index.ts'
import { decodeCommand, decodeSpaceChange } from '../../protocol/wire/index.ts'
import { checkSlots } from './slots.ts'
import type { Connectivity } from './connectivity.ts'

const HOME = spaceId(1)
/**
 * A joining replica has little data yet, so it is replaced after its server is down this long, if `replaceAfterMs` is
 * longer.
 */
const JOINING_AWAY_MS = 15_000
/** A server with a full disk notices free space only on its next write attempt. */
const FULL_RETRY_MS = 500

export interface Moves {
  /** Returns a home group observer for one incarnation of a server. */
  observer(): ReplicaObserver
  /** The space records in the catalogue of the server with the highest applied index. */
  readonly spaces: readonly SpaceRecord[]
  /** Removed members, according to the server with the highest applied index. */
  readonly removed: ReadonlySet<MemberId>
  /** Number of servers eligible to host replicas: neither drained nor being replaced. Infinity while unknown. */
  readonly able: number
}

type LeaderState = {
  readonly engine: EngineReader
  readonly config: Config
  readonly term: Term
  readonly leader: MemberId | undefined
}

export type MovesContext = {
  readonly tell: (problem: string) => void
  readonly reach: Pick<Connectivity, 'awayMs'>
  /** Whether the server's disk has rejected a write as full within `withinMs`. */
  readonly wasFull: (server: MemberId, withinMs: number) => boolean
  /** Whether the server's CPU was busy enough lately to count as overloaded. */
  readonly wasBusy: (server: MemberId) => boolean
  /** Whether a fault has destroyed files of the server, which then gives up the replicas that it cannot open. */
  readonly hasLostFiles: (server: MemberId) => boolean
  /** `replaceAfterMs` and `electionTimeoutMs` match the options of all servers. */
  readonly replaceAfterMs: number
  readonly electionTimeoutMs: number
  readonly nowMs: () => number
}

type Placement = Extract<SpaceChange, { readonly type: 'place' }>
type Config = RaftBasicStatus['config']

/** What the proposer of a replica move knew when it decided. */
type MoveContext = {
  readonly before: SpaceRecord
  readonly going: readonly SpaceReplica[]
  readonly command: Command
  /** Whether a deposed leader proposed it, on counts that its successors may have changed. */
  readonly isForwarded: boolean
  readonly isDrained: (server: MemberId) => boolean
  /** Number of replicas on a server. */
  readonly load: (server: MemberId) => number
}

/** `listed`: members that have started and are not leaving. `barred`: members that must hold no replicas. */
type Eligibility = {
  readonly listed: ReadonlySet<MemberId>
  readonly barred: ReadonlySet<MemberId>
  readonly removed: ReadonlySet<MemberId>
}

function eligibilityIn(engine: EngineReader, config: Config): Eligibility {
  const members = createMembers(HOME)
  members.load(engine, config)
  const list = members.membership.members
  const listed = list.filter(({ role, instance }) => role !== 'leaving' && instance !== undefined)
  const replaced = [
    ...list.flatMap(({ replaces }) => replaces ?? []),
    ...list.flatMap(({ id, leaves }) => (leaves ? id : [])),
  ]
  return {
    listed: new Set(listed.map(({ id }) => id)),
    barred: new Set([...openCatalogue(engine, HOME).drained, ...replaced]),
    removed: members.removed,
  }
}

export function createMoves({
  tell: report,
  reach,
  wasFull,
  wasBusy,
  hasLostFiles,
  replaceAfterMs,
  electionTimeoutMs,
  nowMs,
}: MovesContext): Moves {
  let newest = 0
  let spaces: readonly SpaceRecord[] = []
  /** False at cluster feature level 0, which has no catalogue. */
  let mayHaveSpaces = false
  /** Per space, the latest record version whose placement was checked. */
  const checkedVersions = new Map<number, number>()
  /**
   * Per space, the last placement that a leader appended. It appends several at once, each building on the earlier ones,
   * but not on those of a deposed leader.
   */
  const written = new Map<`${Term} ${number}`, Placement>()
  /** Membership on the server with the highest applied index. A new leader may lag behind it. */
  let newestKnown: Eligibility | undefined
  /** When each server that was drained or being replaced became eligible for replicas again. */
  const allowedMs = new Map<MemberId, number>()

  /**
   * A partitioned leader decides on stale state. It leads for up to two more election timeouts, and its proposal may
   * take another two to reach the next leader.
   */
  const wasBarredLately = (server: MemberId): boolean =>
    nowMs() - (allowedMs.get(server) ?? Number.NEGATIVE_INFINITY) <= 4 * electionTimeoutMs

  /**
   * Whether a replica's server was unreachable long enough to be replaced. Allows for the delays from decision to log
   * append, and between periodic liveness checks.
   */
  const isAway = (by: MemberId, { server, state }: SpaceReplica): boolean => {
    const limitMs = state === 'joining' ? Math.min(JOINING_AWAY_MS, replaceAfterMs) : replaceAfterMs
    return reach.awayMs(by, server, 2 * electionTimeoutMs) >= limitMs - 2 * electionTimeoutMs
  }

  const isJustified = (
    copy: SpaceReplica,
    { before, going, command, isForwarded, isDrained, load }: MoveContext,
  ): boolean => {
    const staying = before.copies.filter(({ state }) => state !== 'leaving').length
    const isGoing = going.includes(copy)
    const place = going.find(({ reason }) => reason === copy.reason)
    switch (copy.reason) {
      case 'number':
        return isGoing ? staying > before.wanted : staying < before.wanted
      case 'away':
        if (place !== undefined && hasLostFiles(place.server)) return true
        return before.copies.some((former) => former.id === place?.id && isAway(command.server, former))
      case 'drained':
        return place !== undefined && isDrained(place.server)
      case 'asked':
        return place !== undefined && command.session !== undefined
      case 'balance':
        return place !== undefined && (isGoing || isForwarded || load(place.server) > load(copy.server))
      case 'full':
        return place !== undefined && wasFull(place.server, FULL_RETRY_MS + 4 * electionTimeoutMs)
      case 'apart':
        return place !== undefined
      case 'load':
        return place !== undefined && wasBusy(place.server)
      case 'created':
      case 'size':
      case 'end':
        return false
      default:
        return copy.reason satisfies never
    }
  }

  const checkPlacement = (
    placement: Placement,
    command: Command,
    { engine, config, term, leader }: LeaderState,
  ): void => {
    const catalogue = openCatalogue(engine, HOME)
    const before = catalogue.spaces.find(({ number }) => number === placement.number)
    // A concurrent replica placement changed the space's record first, so this placement is a no-op.
    if (before?.version !== placement.version || checkedVersions.get(placement.number) === placement.version) return
    // The placement is also a no-op if its leader is partitioned and has not yet seen a newer version of the space's
    // record.
    if (spaces.some(({ number, version }) => number === placement.number && version > placement.version)) return
    checkedVersions.set(placement.number, placement.version)
    const stateOf = (id: MemberId): SpaceReplica['state'] | undefined =>
      before.copies.find((copy) => copy.id === id)?.state
    const coming = placement.copies.filter(({ id }) => stateOf(id) === undefined)
    const going = placement.copies.filter(({ id, state }) => state === 'leaving' && stateOf(id) !== 'leaving')
    if (coming.length + going.length === 0) return
    const copiesOf = ({ number, version, copies }: SpaceRecord): readonly SpaceReplica[] => {
      const next = written.get(`${term} ${number}`)
      return next?.version === version ? next.copies : copies
    }
    const here = eligibilityIn(engine, config)
    const known = [here, newestKnown ?? here]
    const grounds: MoveContext = {
      before,
      going,
      command,
      isForwarded: command.server !== leader,
      isDrained: (server) =>
        known.some(({ listed, barred }) => !listed.has(server) || barred.has(server)) || wasBarredLately(server),
      load: (server) =>
        catalogue.spaces.filter((space) =>
          copiesOf(space).some((copy) => copy.server === server && copy.state !== 'leaving'),
        ).length,
    }
    for (const copy of [...going, ...coming]) {
      if (isJustified(copy, grounds)) continue
      const { id, server, reason } = copy
      const what = `replica ${id.toString(16)} on ${server.toString(16)} ${going.includes(copy) ? 'goes' : 'comes'}`
      report(`moves: of space ${before.name}, ${what} because of "${reason}", which is not the case`)
    }
  }

  return {
    observer() {
      let engine: EngineReader | undefined
      let config: Config | undefined
      return {
        started() {},
        ready({ entries }, { role, term, leader, config: next }) {
          config = next
          mayHaveSpaces ||= (config.level ?? 0) > 0
          if (role !== 'leader' || engine === undefined || !mayHaveSpaces) return
          for (const entry of entries) {
            if (entry.type === 'config' || entry.term !== term || entry.data.length === 0) continue
            const command = decodeCommand(entry.data)
            if (!command.ok || command.value.kind !== 'space') continue
            const change = decodeSpaceChange(command.value.body)
            if (!change.ok || change.value.type !== 'place') continue
            checkPlacement(change.value, command.value, { engine, config, term, leader })
            written.set(`${term} ${change.value.number}`, change.value)
          }
        },
        persisted() {},
        applied(index, reader) {
          engine = reader
          if (index <= newest || !mayHaveSpaces) return
          newest = index
          const catalogue = openCatalogue(reader, HOME)
          ;({ spaces } = catalogue)
          if (config === undefined) return
          for (const problem of checkSlots(catalogue, reader, config)) report(problem)
          const { barred } = newestKnown ?? eligibilityIn(reader, config)
          newestKnown = eligibilityIn(reader, config)
          for (const server of barred) if (!newestKnown.barred.has(server)) allowedMs.set(server, nowMs())
        },
      }
    },
    get spaces() {
      return spaces
    },
    get removed() {
      return newestKnown?.removed ?? new Set()
    },
    get able() {
      if (newestKnown === undefined) return Number.POSITIVE_INFINITY
      const { listed, barred } = newestKnown
      return Array.from(listed).filter((server) => !barred.has(server)).length
    },
  }
}
