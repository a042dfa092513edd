/**
 * Model checker (breadth-first search) for replacing a server while replicas move. The home group uses the real
 * `createMemberChanges` and `createMembers`; the rest is modelled.
 *
 * Servers 1 to 4 are members, and 5 replaces one of them. Group G has voters on 1, 2 and 3. A space H with two replicas
 * may be created at any time: its servers are chosen first and logged later. At most one server is down and at most one
 * loses its disk, always a minority of each group.
 *
 * A home group entry takes effect at any time after validation, and a joint configuration completes at any time after
 * that. A state is bad if a group has permanently lost its quorum.
 */
import { groupId, logIndex, memberId, spaceId, term, type MemberId } from '../../../platform/base/index.ts'
import type { EngineWriter } from '../../../storage/engine/index.ts'
import { enterChange, leaveJointConfig } from '../../../raft/config.ts'
import type { Config, ConfigChange, RaftStatus } from '../../../raft/index.ts'
import type { MemberChange, SpaceChange, SpaceRecord } from '../../../protocol/wire/index.ts'
import {
  decodeCommand,
  decodeMemberChange,
  encodeCommand,
  encodeMemberChange,
  encodeSpaceChange,
} from '../../../protocol/wire/index.ts'
import { createMemberChanges, type MemberChanges } from './member-changes.ts'
import { createMembers, type Members, type MemberView } from './members.ts'

const SERVERS = [1, 2, 3, 4, 5] as const
const NEXT = 5
const HOME = spaceId(1)

/** A configuration entry in the home group's log. */
type Entry = { readonly config: Config; readonly change: MemberChange | undefined }

/** The home group: its applied entries, and at most one logged but unapplied entry. */
type Home = { readonly applied: readonly Entry[]; readonly open: Entry | undefined; readonly config: Config }

type Copy = 'none' | 'joining' | 'stays' | 'leaving'
type Status = 'up' | 'down' | 'lost'

type State = {
  readonly home: number
  readonly status: readonly Status[]
  /** The catalogue state of each server's replica of group G. */
  readonly listed: readonly Copy[]
  /** The voters of G as a set of bits. */
  readonly voters: number
  /** Bitsets of space H's servers at each stage: planned, in the log, applied. */
  readonly planned: number
  readonly proposed: number
  readonly made: number
}

export type ModelOptions = {
  readonly level: number
  /** Whether a server may lose its disk. */
  readonly mayLose: boolean
  /** Whether space H may be created. If so, G's replicas move only off departing servers, to keep the search small. */
  readonly mayMake: boolean
  /** Maximum states to explore, nearest first. */
  readonly most?: number
}

/** `bad` are the steps to the first bad state. `stuck` counts states from which the replaced server can never leave. */
export type Searched = { readonly states: number; readonly bad: readonly string[] | undefined; readonly stuck: number }

const has = (set: number, server: number): boolean => ((set >> (server - 1)) & 1) === 1
const bit = (server: number): number => 1 << (server - 1)
const setOf = (servers: readonly number[]): number => servers.reduce((set, one) => set | bit(one), 0)
const size = (set: number): number => SERVERS.filter((one) => has(set, one)).length
const isMajority = (part: number, whole: number): boolean => size(part & whole) > size(whole) / 2
const idOf = (server: number): MemberId => memberId(BigInt(server))
const put = <T>(list: readonly T[], server: number, value: T): readonly T[] =>
  list.map((one, at) => (at === server - 1 ? value : one))

/** A no-op writer: member records are rebuilt from the entries. */
const NO_WRITER = { put() {}, remove() {} } as unknown as EngineWriter

function membersAfter(applied: readonly Entry[]): Members {
  const members = createMembers(HOME)
  for (const { change, config } of applied) members.apply(change, config, NO_WRITER)
  return members
}

/** A request to the home group's leader, or its automatic step. */
type Order = MemberChange | 'byItself'

type Facts = {
  readonly home: Home
  readonly catalogue: readonly SpaceRecord[]
  readonly up: number
  /**
   * Whether a change of the catalogue is in the log and not applied. A leader may have appended it itself, or found
   * it there.
   */
  readonly isBehind: 'no' | 'own' | 'found'
}

/** Builds the real leader-side membership logic. `stepped` receives the configuration that it proposes. */
function leaderOf(
  { home, catalogue, up, isBehind }: Facts,
  stepped: (change: ConfigChange, context: Uint8Array | undefined) => void,
): MemberChanges {
  const { config } = home
  const members = membersAfter(home.applied)
  const [first, last] = [logIndex(10), logIndex(11)]
  const applied = home.open === undefined && isBehind === 'no' ? last : first
  const configIndex = home.open === undefined ? first : last
  const ids = [...config.voters, ...config.votersOutgoing, ...config.learners, ...config.learnersNext]
  const progress = ids.map((id) => ({ id, state: 'replicate', match: last, heardMs: has(up, Number(id)) ? 10_000 : 0 }))
  const status = { role: 'leader', term: term(2), config, configIndex, commit: applied, persisted: last, progress }
  const changes = createMemberChanges({
    self: idOf(SERVERS.find((one) => has(up, one) && config.voters.includes(idOf(one))) ?? 1),
    electionTimeoutMs: 1_000,
    raft: { status: () => status as unknown as RaftStatus },
    applier: {
      members,
      catalogue: { spaces: catalogue, scaling: { current: {} } } as never,
      isKnown: () => false,
      appliedIndex: applied,
      appliedTerm: isBehind === 'found' ? term(1) : term(2),
    },
    nowMs: () => 10_500,
    levelOf: () => config.level,
    hasReportedLevel: () => true,
    isSpaceGroup: false,
    mayHaveBlobs: () => false,
    step(input) {
      if (input.type === 'changeConfig') stepped(input.change, input.context)
      return { ok: true, value: undefined }
    },
    proposeOwn: (bytes) => void changes.propose(commandOf('member', bytes)),
  })
  if (isBehind === 'own') changes.onCatalogueAppended(last)
  changes.onLeadership(true, 0)
  return changes
}

const commandOf = (kind: 'member' | 'space', body: Uint8Array): Uint8Array =>
  encodeCommand({
    kind,
    space: HOME,
    server: idOf(1),
    incarnation: 1n,
    sequence: 1,
    completedBelow: 1,
    session: undefined,
    body,
  })

const recordOf = (number: number, copies: readonly { server: number; state: Copy }[]): SpaceRecord => ({
  number: groupId(number),
  name: `space-${number}`,
  wanted: copies.length,
  version: 1,
  founders: [],
  copies: copies.flatMap(({ server, state }) =>
    state === 'none'
      ? []
      : [{ id: idOf(number * 100 + server), server: idOf(server), state, reason: 'created' as const }],
  ),
})

export function searchModel(options: ModelOptions): Searched {
  const homes: Home[] = []
  const homeIds = new Map<string, number>()
  const textOf = (value: unknown): string =>
    JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? `${one}` : one))
  const numberOf = (home: Home): number => {
    const { records, removed } = membersAfter(home.applied)
    const key = textOf([[...records], [...removed], home.open, home.config])
    const known = homeIds.get(key) ?? homes.push(home) - 1
    homeIds.set(key, known)
    return known
  }
  const homeOf = ({ home }: State): Home => homes[home] as Home

  // Memoizes the leader's decisions, which depend on few inputs.
  const decided = new Map<string, Home | undefined>()
  const decide = (
    facts: Facts & { readonly listedServers: number; readonly number: number },
    order: Order,
  ): Home | undefined => {
    const key = `${facts.number}/${facts.listedServers}/${facts.up}/${facts.isBehind}/${order === 'byItself' ? '' : textOf(order)}`
    if (decided.has(key)) return decided.get(key)
    let next: Home | undefined
    const { home } = facts
    const changes = leaderOf(facts, (change, context) => {
      const entered = enterChange(home.config, change)
      if (!entered.ok) return
      const command = context === undefined ? undefined : decodeCommand(context)
      const body = command?.ok === true ? decodeMemberChange(command.value.body) : undefined
      next = {
        ...home,
        config: entered.value,
        open: { config: entered.value, change: body?.ok ? body.value : undefined },
      }
    })
    if (order === 'byItself') changes.expire(10_500)
    else changes.propose(commandOf('member', encodeMemberChange(order)))
    decided.set(key, next)
    return next
  }

  const catalogueOf = ({ listed, made }: State): readonly SpaceRecord[] => [
    recordOf(
      2,
      SERVERS.map((server) => ({ server, state: listed[server - 1] ?? 'none' })),
    ),
    ...(made === 0
      ? []
      : [
          recordOf(
            3,
            SERVERS.map((server) => ({ server, state: has(made, server) ? 'stays' : 'none' })),
          ),
        ]),
  ]

  /** What the applied entries say about each server, as sets of bits. */
  const views = new Map<number, View>()
  const viewOf = ({ home }: State): View => {
    const known = views.get(home) ?? viewIn(membersAfter((homes[home] as Home).applied))
    views.set(home, known)
    return known
  }
  const isGone = (state: State, server: number): boolean => has(viewOf(state).gone, server)
  const upOf = (state: State): number =>
    setOf(SERVERS.filter((one) => state.status[one - 1] === 'up' && !isGone(state, one)))
  const isBad = (state: State): boolean => {
    const dead = setOf(SERVERS.filter((one) => state.status[one - 1] === 'lost' || isGone(state, one)))
    return [state.voters, state.made].some((group) => group !== 0 && !isMajority(group & ~dead, group))
  }

  /** Servers eligible for a replica, as the planner sees them. */
  const openServers = (state: State, up: number): readonly number[] =>
    SERVERS.filter((one) => has(viewOf(state).open & up, one))
  const isClosed = (state: State, server: number): boolean => has(viewOf(state).closed, server)

  function* faults(state: State): Generator<readonly [string, State]> {
    const { status, voters, made } = state
    for (const one of SERVERS) {
      if (isGone(state, one)) continue
      if (status[one - 1] === 'down') yield [`${one} comes back`, { ...state, status: put(status, one, 'up') }]
      if (status[one - 1] !== 'up') continue
      if (!status.includes('down')) yield [`${one} crashes`, { ...state, status: put(status, one, 'down') }]
      const isMinor = [voters, made].every((group) => !has(group, one) || size(group) > 2)
      if (options.mayLose && !status.includes('lost') && isMinor)
        yield [`${one} loses its disk`, { ...state, status: put(status, one, 'lost') }]
    }
  }

  function* catalogueSteps(state: State, open: readonly number[]): Generator<readonly [string, State]> {
    const { listed } = state
    const isThere = (copy: Copy | undefined): boolean => copy === 'stays' || copy === 'joining'
    const free = open.filter((one) => listed[one - 1] === 'none')
    for (const one of SERVERS) {
      if (!isThere(listed[one - 1])) continue
      const left = put(listed, one, 'leaving')
      const closed = isClosed(state, one)
      if (closed) yield [`catalogue: the copy on ${one} is to leave`, { ...state, listed: left }]
      if (listed[one - 1] !== 'stays' || (options.mayMake && !closed)) continue
      for (const to of free)
        yield [`catalogue: the copy on ${one} is to move to ${to}`, { ...state, listed: put(left, to, 'joining') }]
    }
    if (listed.filter(isThere).length < 3)
      for (const to of free)
        yield [`catalogue: another copy comes to ${to}`, { ...state, listed: put(listed, to, 'joining') }]
  }

  /** The leader of G follows the catalogue. Each change needs a majority of the old and of the new voters. */
  function* groupSteps(state: State, up: number): Generator<readonly [string, State]> {
    const { listed, voters } = state
    if (!isMajority(up, voters)) return
    const can = (next: number): boolean => next !== 0 && isMajority(up, next)
    const leaving = SERVERS.filter((one) => listed[one - 1] === 'leaving')
    for (const one of leaving) {
      const without = voters & ~bit(one)
      if (!has(voters, one))
        yield [`catalogue: ${one} has no copy any more`, { ...state, listed: put(listed, one, 'none') }]
      else if (can(without)) yield [`G: ${one} votes no more`, { ...state, voters: without }]
    }
    for (const one of SERVERS) {
      if (listed[one - 1] !== 'joining') continue
      if (has(voters, one)) yield [`catalogue: ${one} has a copy`, { ...state, listed: put(listed, one, 'stays') }]
      if (has(voters, one) || !has(up, one)) continue
      for (const old of [0, ...leaving.filter((other) => has(voters, other))]) {
        const next = (voters | bit(one)) & ~(old === 0 ? 0 : bit(old))
        if (can(next))
          yield [`G: ${one} votes${old === 0 ? '' : ` in the place of ${old}`}`, { ...state, voters: next }]
      }
    }
  }

  /** Space H starts with all its replicas. Moving one off a departing server is modelled as a single step. */
  function* newSpace(state: State, open: readonly number[], up: number): Generator<readonly [string, State]> {
    const { planned, proposed, made } = state
    if (planned + proposed + made === 0)
      for (const one of open)
        for (const other of open)
          if (one < other)
            yield [`H is to be made on ${one} and ${other}`, { ...state, planned: bit(one) | bit(other) }]
    if (planned !== 0) {
      const home = homeOf(state)
      const { copies } = recordOf(
        3,
        SERVERS.map((server) => ({ server, state: has(planned, server) ? 'stays' : 'none' })),
      )
      const create: SpaceChange = { type: 'create', name: 'h', wanted: 2, copies }
      const leader = leaderOf({ home, catalogue: catalogueOf(state), up, isBehind: 'no' }, () => undefined)
      const refused = leader.checkNewReplicas(commandOf('space', encodeSpaceChange(create)))
      if (refused === undefined) yield ['H is in the log', { ...state, planned: 0, proposed: planned }]
      else yield ['H is refused, and can be asked for again', { ...state, planned: 0 }]
    }
    if (proposed !== 0) yield ['H is made', { ...state, proposed: 0, made: proposed }]
    for (const one of SERVERS)
      if (has(made, one) && isClosed(state, one) && isMajority(up, made))
        for (const to of open)
          if (!has(made, to))
            yield [`H: ${to} votes in the place of ${one}`, { ...state, made: (made | bit(to)) & ~bit(one) }]
  }

  function* homeSteps(state: State, up: number): Generator<readonly [string, State]> {
    const home = homeOf(state)
    const { open, applied, config } = home
    if (open !== undefined) {
      // The leader leaves a joint configuration automatically, with another entry.
      const isJoint = open.config.votersOutgoing.length > 0
      const next = isJoint ? leaveJointConfig(config) : config
      const after = {
        applied: [...applied, open],
        config: next,
        open: isJoint ? { config: next, change: undefined } : undefined,
      }
      yield ['home: the entry takes effect', { ...state, home: numberOf(after) }]
      return
    }
    const listedServers = setOf(SERVERS.filter((one) => state.listed[one - 1] !== 'none')) | state.made
    const catalogue = catalogueOf(state)
    const { isAsked } = viewOf(state)
    const replaced = isAsked ? [] : [1, 2, 3, 4]
    const orders: readonly Order[] = [
      'byItself',
      ...(!isAsked ? [] : [{ type: 'promote', id: idOf(NEXT) } as const]),
      ...replaced.map((one): Order => ({
        type: 'add',
        id: idOf(NEXT),
        peerUrls: [],
        isLearner: false,
        replaces: idOf(one),
      })),
    ]
    for (const isBehind of state.proposed === 0 ? (['no'] as const) : (['own', 'found'] as const))
      for (const order of orders) {
        const next = decide({ home, number: state.home, listedServers, catalogue, up, isBehind }, order)
        if (next === undefined) continue
        const what =
          order === 'byItself' ? 'the leader acts' : `${order.type} ${'replaces' in order ? order.replaces : ''}`
        yield [`home: ${what}`, { ...state, home: numberOf(next) }]
      }
  }

  const steps = (state: State): readonly (readonly [string, State])[] => {
    const up = upOf(state)
    const open = openServers(state, up)
    return [
      ...faults(state),
      ...catalogueSteps(state, open),
      ...groupSteps(state, up),
      ...(options.mayMake ? newSpace(state, open, up) : []),
      ...homeSteps(state, up),
    ]
  }

  const config: Config = {
    voters: [1, 2, 3, 4].map(idOf),
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
    ...(options.level > 0 && { level: options.level }),
  }
  const members = [1, 2, 3, 4].map((one) => ({ id: idOf(one), name: `S${one}` }))
  const start: State = {
    home: numberOf({ applied: [{ config, change: { type: 'bootstrap', members } }], open: undefined, config }),
    status: SERVERS.map(() => 'up'),
    listed: ['stays', 'stays', 'stays', 'none', 'none'],
    voters: 0b111,
    planned: 0,
    proposed: 0,
    made: 0,
  }
  return search({ start, steps, isBad, isDone: (state) => viewOf(state).isDone, most: options.most })
}

type View = {
  readonly gone: number
  /** Bitsets of the servers that may hold replicas, and of those that must be drained. */
  readonly open: number
  readonly closed: number
  /** Whether a replacement has been requested, and whether it is complete. */
  readonly isAsked: boolean
  readonly isDone: boolean
}

function viewIn({ records, removed, membership: { members } }: Members): View {
  const replaced = members.flatMap(({ id, replaces, leaves }) => [...(leaves ? [id] : []), replaces])
  const bitsOf = (test: (view: MemberView | undefined) => boolean): number =>
    setOf(SERVERS.filter((one) => test(members.find(({ id }) => id === idOf(one)))))
  return {
    gone: setOf(SERVERS.filter((one) => removed.has(idOf(one)))),
    open: bitsOf((one) => (one?.role === 'voter' || one?.role === 'learner') && !replaced.includes(one.id)),
    closed: bitsOf((one) => one === undefined || replaced.includes(one.id)),
    isAsked: records.has(idOf(NEXT)),
    isDone: members.every(({ joining, leaves }) => !joining && !leaves),
  }
}

type Node = { readonly state: State; readonly from: number; readonly what: string }

const keyOf = ({ home, status, listed, voters, planned, proposed, made }: State): string =>
  `${home}/${status.map((one) => one[0]).join('')}${listed.map((one) => one[0]).join('')}/${voters}/${planned}/${proposed}/${made}`

type Search = {
  readonly start: State
  readonly steps: (state: State) => readonly (readonly [string, State])[]
  readonly isBad: (state: State) => boolean
  readonly isDone: (state: State) => boolean
  /** Maximum states to explore. */
  readonly most: number | undefined
}

function search({ start, steps, isBad, isDone, most = Number.POSITIVE_INFINITY }: Search): Searched {
  const nodes: Node[] = [{ state: start, from: -1, what: '' }]
  const known = new Map([[keyOf(start), 0]])
  /** Each state's predecessors. */
  const before: number[][] = [[]]
  for (let at = 0; at < Math.min(nodes.length, most); at++) {
    const { state } = nodes[at] as Node
    if (isBad(state)) return { states: nodes.length, bad: pathTo(nodes, at), stuck: 0 }
    for (const [what, next] of steps(state)) {
      const key = keyOf(next)
      const found = known.get(key)
      if (found !== undefined) {
        before[found]?.push(at)
        continue
      }
      known.set(key, nodes.length)
      before.push([at])
      nodes.push({ state: next, from: at, what })
    }
  }
  if (nodes.length > most) return { states: most, bad: undefined, stuck: 0 }
  const isFree = new Uint8Array(nodes.length)
  const reached = nodes.flatMap(({ state }, at) => (isDone(state) ? [at] : []))
  for (const at of reached) isFree[at] = 1
  for (const at of reached)
    for (const earlier of before[at] ?? [])
      if (isFree[earlier] === 0) {
        isFree[earlier] = 1
        reached.push(earlier)
      }
  // Not counted as stuck: if the replacement lost its disk, an operator must name another.
  const stuck = nodes.filter(({ state }, at) => isFree[at] === 0 && state.status[NEXT - 1] !== 'lost').length
  return { states: nodes.length, bad: undefined, stuck }
}

function pathTo(nodes: readonly Node[], last: number): readonly string[] {
  const path: string[] = []
  for (let at = last; at > 0; at = nodes[at]?.from ?? 0) path.unshift(nodes[at]?.what ?? '')
  return path
}
