/**
 * The spaces of the cluster as this server knows them: makes and deletes them, lists them, and says where a call for
 * one of them can be answered.
 */
import type { ClusterId, Done, MemberId, Metric, Result } from '../../platform/base/index.ts'
import {
  err,
  failure,
  groupId,
  memberId,
  LEVELS,
  ok,
  DEFAULT_COPIES,
  METADATA_REPLICAS,
} from '../../platform/base/index.ts'
import { spaceNameOf } from '../../replication/replica/index.ts'
import type {
  ClientSession,
  DrainedView,
  ListSpacesRequest,
  SpaceCopy,
  SpacePort,
  SpaceRecord,
  SpaceView,
} from '../../protocol/wire/index.ts'
import {
  decodeSpaceRecord,
  encodeSpaceChange,
  FILES_SPACE,
  isSpaceName,
  wideNameOf,
} from '../../protocol/wire/index.ts'
import type { Address } from '../../platform/world/index.ts'
import type { AvailableCopy } from './available.ts'
import type { Copies } from './catalogue-follower.ts'
import { createSessionCheck, issueToken, lifeIdOf, isNewCluster } from '../member/index.ts'
import type { Mover } from './mover.ts'
import { drawCopyId, placeNew, planMoves } from '../placement/index.ts'
import type { ChangeCatalogue, SpaceMoves } from './asked-moves.ts'
import { choosingServers, createSpaceMoves, refuseNumber } from './asked-moves.ts'
import type { ServerTokens } from './server-tokens.ts'
import { createServerTokens } from './server-tokens.ts'
import type { SpaceRightCalls } from './rights.ts'
import { createSpaceRights } from './rights.ts'
import type { Credentials, Requests, Users } from '../member/index.ts'
import type { NumberedUsers } from './numbered-users.ts'
import { createNumberedUsers } from './numbered-users.ts'
import { availableMetrics, spaceMetrics } from './metrics.ts'
import type { SpaceMargin } from './margins.ts'
import { spaceMargins } from './margins.ts'
import type { SpaceZones } from './zones.ts'
import { createSpaceZones } from './zones.ts'
import { viewsForOlder } from './older-views.ts'
import { allSpaces, isConnected, viewOf } from './views.ts'
import type { SpaceKeeping } from './keeping.ts'
import type { Room, Plan, ServerPlace } from '../placement/index.ts'
import type { SpaceCuts } from './parts/asked-cuts.ts'
import { createSpaceCuts } from './parts/asked-cuts.ts'
import type { WidePart } from './parts/wide-rights.ts'
import { createWideReaders, widePartOf } from './parts/wide-rights.ts'
import type { WideSpaces } from './parts/wide.ts'
import { createWideSpaces, NO_SERVER } from './parts/wide.ts'

export type Location =
  /** `part` is given if the copy is that of a part of a wide space. */
  | { readonly type: 'here'; readonly requests: Requests; readonly part?: WidePart }
  | { readonly type: 'available'; readonly copy: AvailableCopy }
  /** The name is that of a wide space, and only its parts have copies. */
  | { readonly type: 'wide' }
  /**
   * No copy serves here. `servers` lists first the server that leads the space, then others that serve a copy, and then
   * those that should have one.
   */
  | { readonly type: 'elsewhere'; readonly servers: readonly Address[] }
  /** No space has this name. `names` are those of the spaces that this server knows. */
  | { readonly type: 'unknown'; readonly names: readonly string[] }

export interface Spaces extends SpaceCuts, SpaceMoves, ServerTokens, SpaceRightCalls, SpaceZones, WideSpaces {
  /**
   * Returns where the space is, as far as this server knows. Its own copy comes first. If the home group is known to
   * have no leader, what servers tell each other counts also for spaces that the catalogue here does not know.
   */
  locate(name: string, isHomeSilent?: boolean): Location
  /** Returns the other servers that serve a copy now. */
  othersWith(name: string): readonly Address[]
  /** The space's record in this server's catalogue, which may be stale. */
  recordOf(name: string): SpaceRecord | undefined
  /** The failure margins of all spaces, as this server sees them. */
  margins(): readonly SpaceMargin[]
  /** Returns the members that have a copy of the space, as the catalogue says. */
  membersWith(name: string): readonly MemberId[]
  /** Returns those of them whose copies have everything. */
  membersWithAll(name: string): readonly MemberId[]
  /** How many such copies the space has fewer than it could have. */
  lackingCopies(name: string): number
  /** How many members are to have copies of spaces and files, also if they have not started yet. */
  expected(): number
  /** Tells the other servers at which addresses clients reach single spaces here. */
  announcePorts(ports: readonly SpacePort[]): void
  /** Returns the address of a member's port for the space, if the member has announced one. */
  portOf(member: bigint, name: string): Address | undefined
  /**
   * Returns a token by which another server believes that a call comes from this user, who has shown a certificate
   * here. Undefined if this server does not know the space.
   */
  vouchFor(user: string, name: string): string | undefined
  /** Returns figures of each space that has a copy here. */
  metrics(): readonly Metric[]
  /** Calls back once this server knows every space that was made before. Failures: those of a linearizable read. */
  refresh(deadlineMs: number, done: Done<void>): void
  /**
   * Creates a space. Failures: space-exists, too-many-spaces, invalid-request, unimplemented, and those of any write.
   */
  create(
    ask: {
      readonly name: string
      readonly copies: number
      readonly kind?: SpaceRecord['kind']
      /** A strong space that rejects clients until a backup has been restored into it. Only in a new cluster does this raise the level. */
      readonly isReserved?: boolean
    },
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<SpaceView>,
  ): void
  /**
   * Makes the space for files if there is none. Failures: `unimplemented` if a server does not know it yet, and those
   * of any write.
   */
  makeFiles(deadlineMs: number, done: Done<void>): void
  /** Returns all members as servers that may have copies, each with the address of its port, if it is known. */
  servers(): readonly ServerPlace[]
  /**
   * The next changes of copies that are not in the catalogue, by the rules for spaces. `ageMs` says how long a copy has
   * been listed, and `room` what servers can take. These copies have no log that names them, so a server can take its
   * own back.
   */
  planCopies(spaces: readonly SpaceRecord[], ageMs: (copy: MemberId) => number, room?: Room): readonly Plan[]
  readonly numberedUsers: NumberedUsers
  /** Deletes a space. Failures: space-unknown, invalid-request, and those of any write. */
  delete(name: string, session: ClientSession | undefined, deadlineMs: number, done: Done<SpaceView>): void
  /** Calls back with all spaces but the one for files, `default` first. */
  list(ask: ListSpacesRequest, by: Credentials, deadlineMs: number, done: Done<readonly SpaceView[]>): void
  /** Returns the servers that are to have no copies, as far as this server knows. */
  drained(): readonly DrainedView[]
}

/**
 * So many shards get another copy at the same time. They are filled one after the other, and a server that returns
 * keeps the rest.
 */
const MOST_MOVES = 64

const serverOf = ({ server }: SpaceCopy): MemberId => server
const firstCopy = (id: MemberId, server: MemberId): SpaceCopy => ({ id, server, state: 'stays', reason: 'created' })

/** Available and wide spaces have the users of `default`. */
const lifeOfUsers = (cluster: ClusterId, space: SpaceRecord | undefined): ClusterId =>
  space === undefined || space.kind === 'available' || space.part !== undefined
    ? cluster
    : lifeIdOf(cluster, space.number)

const lackingIn = (space: SpaceRecord | undefined, expected: number): number =>
  Math.max(0, Math.min(space?.wanted ?? 0, expected) - wholeIn(space).length)

const wholeIn = (space: SpaceRecord | undefined): readonly MemberId[] =>
  (space?.copies ?? []).filter(({ state }) => state !== 'joining').map(serverOf)

/** A reservation raises the level only in a new cluster, whose leader is about to do that anyway. */
function needLevelFor(
  { member, home }: SpaceKeeping,
  { kind, isReserved = false }: Parameters<Spaces['create']>[0],
  deadlineMs: number,
  done: Done<void>,
): void {
  const { levels } = member
  if (!isReserved) return levels.need(kind ?? 'spaces', deadlineMs, done)
  if (isNewCluster(member)) return levels.need('restores', deadlineMs, done)
  const untilMs = Math.min(deadlineMs, member.world.clock.monotonicMs() + member.settings.requestTimeoutMs)
  return home.linearizable(untilMs, (fresh) =>
    done(!fresh.ok || levels.current >= LEVELS.restores ? fresh : err(levels.lacking('restores'))),
  )
}

export function createSpaces(
  keeping: SpaceKeeping,
  copies: Pick<Copies, 'get'>,
  mover: Pick<Mover, 'sites' | 'expected'>,
  users: Pick<Users, 'callerOf' | 'refusalOfLogin'>,
): Spaces {
  const { member, home, served, available } = keeping
  const { world, self, settings, directory, identity, clocks, options } = member
  const limit = (deadlineMs: number): number =>
    Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs)
  const checkSession = createSessionCheck(member.storage.engine, home, identity.current.cluster)

  const change: ChangeCatalogue = (asked, session, deadlineMs, done) => {
    const bytes = encodeSpaceChange(asked)
    const propose = (): void =>
      home.propose({ kind: 'space', bytes, session, deadlineMs: limit(deadlineMs) }, (result) => {
        if (!result.ok) return done(result)
        const record = decodeSpaceRecord(result.value.body)
        return done(record.ok ? ok(viewOf(keeping, record.value)) : record)
      })
    checkSession(session, limit(deadlineMs), (stale) => (stale === undefined ? propose() : done(err(stale))))
  }

  /** Places the first copies once it is certain that this server knows the newest members and spaces. */
  const create = (
    { name, copies: wanted, kind, isReserved }: Parameters<Spaces['create']>[0],
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<SpaceView>,
  ): void => {
    const attempt = (told: typeof done): void =>
      home.linearizable(limit(deadlineMs), (fresh) => {
        if (!fresh.ok) return told(fresh)
        const servers = placeNew(wanted, mover.sites(), home.spaces())
        const copies = servers.map((server) => firstCopy(drawCopyId(world), server))
        if (copies.length === 0) return told(err(failure('config-change-refused', NO_SERVER)))
        if (isReserved === true) return change({ type: 'reserve', name, wanted, copies }, session, deadlineMs, told)
        return change({ type: 'create', name, ...(kind && { kind }), wanted, copies }, session, deadlineMs, told)
      })
    choosingServers(attempt, done)
  }

  const spaceOf = (name: string): SpaceRecord | undefined => home.spaces().find((one) => one.name === name)
  const readers = createWideReaders(home, users)
  const list: Spaces['list'] = ({ serializable, parts }, by, deadlineMs, done) => {
    const listed = (): Result<readonly SpaceView[]> => {
      const all = allSpaces(keeping)
      if (!parts) return ok(viewsForOlder(all, home.drained()))
      const seen = all.filter(({ name }) => name !== FILES_SPACE)
      return ok(readers.withoutSecrets(seen, by))
    }
    if (serializable) return done(listed())
    return home.linearizable(limit(deadlineMs), (confirmed) => done(confirmed.ok ? listed() : confirmed))
  }

  return {
    locate: (name, isHomeSilent = home.status().leader === undefined) => locate(keeping, copies, name, isHomeSilent),
    othersWith: (name) =>
      served.holdersOf(name).flatMap((server) => (server === self ? [] : (directory.addressOf(server) ?? []))),
    recordOf: spaceOf,
    margins: () => spaceMargins(keeping),
    membersWith: (name) => (spaceOf(name)?.copies ?? []).map(serverOf),
    membersWithAll: (name) => wholeIn(spaceOf(name)),
    lackingCopies: (name) => lackingIn(spaceOf(name), mover.expected()),
    expected: mover.expected,
    announcePorts: served.announcePorts,
    metrics() {
      const here = home.spaces().flatMap(({ name, number }) => {
        const replica = copies.get(number) === undefined ? undefined : member.groups.get(number)
        return replica === undefined ? [] : [{ name, replica }]
      })
      const figures = home.spaces().flatMap(({ name, number }) => {
        const writes = available.figuresOf(number)?.writes
        return writes === undefined ? [] : [{ name, writes, distances: available.distances(number) }]
      })
      return [...spaceMetrics([{ name: 'default', replica: home }, ...here]), ...availableMetrics(figures)]
    },
    vouchFor(user, name) {
      const space = spaceOf(name)
      if (space === undefined && name !== 'default') return undefined
      const life = lifeOfUsers(identity.current.cluster, space)
      return issueToken(clocks.agreed, options.clusterKey, life, { name: user, passwordRevision: undefined })
    },
    portOf: (id, name) => served.portOf(memberId(id), name),
    refresh: (deadlineMs, done) => home.linearizable(limit(deadlineMs), done),
    create(asked, session, deadlineMs, done) {
      const refusal = refuseCreate(asked.name, asked.copies)
      if (refusal !== undefined) return done(refusal)
      return needLevelFor(keeping, asked, deadlineMs, (allowed) =>
        allowed.ok ? create(asked, session, deadlineMs, done) : done(allowed),
      )
    },
    makeFiles(deadlineMs, done) {
      if (home.spaces().some(({ name }) => name === FILES_SPACE)) return done(ok())
      return member.levels.need('files', deadlineMs, (allowed) => {
        if (!allowed.ok) return done(allowed)
        const replicas = mover.expected() >= METADATA_REPLICAS ? METADATA_REPLICAS : DEFAULT_COPIES
        return create({ name: FILES_SPACE, copies: replicas }, undefined, deadlineMs, (made) =>
          // Another server may have been asked for it at the same moment.
          done(made.ok || made.error.code === 'space-exists' ? ok() : made),
        )
      })
    },
    planCopies: planningCopies(member, mover),
    servers: () => mover.sites().map((site) => Object.assign({ address: directory.addressOf(site.server) }, site)),
    ...createServerTokens(member),
    delete(name, session, deadlineMs, done) {
      if (name === 'default')
        return done(err(failure('invalid-request', 'the space default cannot be deleted: every cluster has it')))
      if (!isSpaceName(name)) return done(err(unknownSpace(name, ['default', ...home.spaces().map(spaceNameOf)])))
      const remove = (): void => {
        // A space that is gone is proposed as well, because the log knows whether this session has deleted it before.
        const number = home.spaces().find((one) => spaceNameOf(one) === name)?.number ?? groupId(0)
        change({ type: 'delete', name, number }, session, deadlineMs, done)
      }
      return member.levels.need('spaces', deadlineMs, (allowed) => {
        if (!allowed.ok) return done(allowed)
        return home.linearizable(limit(deadlineMs), (fresh) => (fresh.ok ? remove() : done(fresh)))
      })
    },
    list,
    drained: () => Array.from(home.drained(), (id) => ({ memberId: id, name: directory.nameOf(id) })),
    numberedUsers: createNumberedUsers({ home, levels: member.levels, limit }),
    ...createSpaceRights({ home, levels: member.levels, limit, change }),
    ...createSpaceZones({ home, served, levels: member.levels, limit, change }),
    ...createSpaceCuts({ home, levels: member.levels, limit, change, drawCopyId: () => drawCopyId(world) }),
    ...createWideSpaces({
      home,
      clock: world.clock,
      readers,
      levels: member.levels,
      limit,
      change,
      sites: mover.sites,
      drawCopyId: () => drawCopyId(world),
      viewOf: (space) => viewOf(keeping, space),
      refuseNew: refuseCreate,
    }),
    ...createSpaceMoves({
      member,
      home,
      sites: mover.sites,
      change,
      // The drained servers are judged with the space for files, because a server must keep its disk until the files
      // have left it as well.
      list: (deadlineMs, done) =>
        home.linearizable(limit(deadlineMs), (confirmed) => done(confirmed.ok ? ok(allSpaces(keeping)) : confirmed)),
    }),
  }
}

function locate(
  { member, home, served, available }: SpaceKeeping,
  copies: Pick<Copies, 'get'>,
  name: string,
  isHomeSilent: boolean,
): Location {
  const spaces = home.spaces()
  const space = spaces.find((one) => one.name === name)
  const requests = space === undefined ? undefined : copies.get(space.number)
  if (requests !== undefined) {
    const part = widePartOf(home, space)
    return { type: 'here', requests, ...(part && { part }) }
  }
  if (space === undefined && spaces.some((one) => spaceNameOf(one) === name)) return { type: 'wide' }
  const copy = space === undefined ? undefined : available.get(space.number)
  if (copy !== undefined) return { type: 'available', copy }
  const serving = served.holdersOf(name)
  if (space === undefined && (!isHomeSilent || serving.length === 0)) {
    const names = ['default', ...spaces.map(spaceNameOf), ...(isHomeSilent ? served.names : [])]
    return { type: 'unknown', names: Array.from(new Set(names)) }
  }
  const listed = space?.copies.map(({ server }) => server) ?? []
  const servers = [...serving, ...listed.filter((server) => isConnected(member, server)), ...listed].filter(
    (server) => server !== member.self,
  )
  return {
    type: 'elsewhere',
    servers: Array.from(new Set(servers)).flatMap((server) => member.directory.addressOf(server) ?? []),
  }
}

export function unknownSpace(name: string, names: readonly string[]): ReturnType<typeof failure> {
  const known = Array.from(new Set(names.map((one) => wideNameOf(one) ?? one)))
    .filter((one) => isSpaceName(one))
    .map((one) => JSON.stringify(one))
    .join(', ')
  return failure('space-unknown', `there is no space ${JSON.stringify(name)}; this cluster has ${known}`)
}

function refuseCreate(name: string, copies: number): Result<never> | undefined {
  if (!isSpaceName(name)) {
    const rule = 'names have lower-case letters and digits, also "-" between them, and at most 63 characters'
    return err(failure('invalid-request', `${JSON.stringify(name)} is no name of a space: ${rule}`))
  }
  return refuseNumber(copies)
}

const planningCopies =
  ({ world, settings }: SpaceKeeping['member'], { sites }: Pick<Mover, 'sites'>): Spaces['planCopies'] =>
  (spaces, ageMs, room) =>
    planMoves(
      {
        sites: sites().map((site) => Object.assign(site, { isFull: site.isFull || (room?.of(site.server) ?? 1) <= 0 })),
        ...(room && { room }),
        spaces,
        replaceAfterMs: settings.replaceAfterMs,
        ageMs,
        isLed: () => true,
        drawId: () => drawCopyId(world),
        mostMoves: MOST_MOVES,
        mayReturn: true,
      },
      spaces.length,
    )
