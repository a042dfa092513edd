/**
 * The console's cluster connection: the members, a client per space, and credentials. Passwords are kept only here, and
 * one space's password is never sent to another.
 */
import {
  type AvailableSpace,
  type CallOptions,
  type AdminClient,
  type ClientOptions,
  connectAdminClient,
  type ShardedSpace,
  type SpaceInfo,
  type UserOptions,
} from '../../src/client/index.ts'
import type { Member } from '../../src/protocol/etcd/index.ts'
import { addressOfUrl, type World } from '../../src/platform/world/index.ts'
import { memberIdentity, type LargeCluster, summariseCluster } from '../../src/ops/health/index.ts'
import { createMetricsReader, createTextReader, type ReadMetrics, type ReadText } from './metrics.ts'
import { byName } from './escape.ts'

/** The default space. Available and sharded spaces share its users. */
export const HOME = 'default'
const REQUEST_TIMEOUT_MS = 2_000
/** How long a replaced client stays open for its in-flight calls. */
const GRACE_MS = 10_000
/** Maximum number of endpoints for the client of any space other than `default`. */
const MAX_ENDPOINTS = 2

/** A member, and the address at which this browser reaches it. */
export type Server = { readonly member: Member; readonly address: string }

export interface Cluster {
  readonly own: string
  readonly isSecure: boolean
  /** Empty until the member list has been fetched. Of a large cluster, only the servers that are examined. */
  readonly servers: readonly Server[]
  readonly large: LargeCluster | undefined
  /** The client of a strong space. Do not cache it: a login or a failover replaces it. */
  client(space: string): AdminClient
  /** The client of an available space. Do not cache it: a login or a failover replaces it. */
  available(space: string): AvailableSpace
  /** The client of a sharded space. Do not cache it either. */
  sharded(space: string): ShardedSpace
  /** Closes the clients of all spaces except `space` and `default`. */
  closeOtherClients(space: string): void
  /** Fetches the member list. Falls back to the cached list on failure. */
  findServers(): Promise<readonly Server[]>
  /** Lists all spaces, sorted by name, with a serializable read. */
  listSpaces(options: CallOptions): Promise<readonly SpaceInfo[]>
  /** Fails the clients of a space over to the next endpoints. */
  failOver(space: string): void
  readonly readMetrics: ReadMetrics
  /** Fetches a path from a server. */
  readonly readText: ReadText
  /** The user who is logged in to the space. */
  userOf(space: string): string | undefined
  /** Logs in, or out if `user` is omitted. Rejects on a wrong password. */
  login(space: string, user?: UserOptions): Promise<void>
  /** Calls `listener` when clients are replaced. `isLogin` means that permissions may have changed. */
  onChange(listener: (isLogin: boolean) => void): () => void
}

/** `told` are seed addresses from the page's HTML, used only if `own` fails before returning the member list. */
export function createCluster(
  world: World,
  own: string,
  isSecure: boolean,
  knownAddresses: readonly string[],
): Cluster {
  let servers: readonly Server[] = []
  let large: LargeCluster | undefined
  let isOwnLost = false
  let ownId: bigint | undefined
  let offset = 0
  const users = new Map<string, UserOptions>()
  const clients = new Map<string, AdminClient>()
  /** Clients of available and sharded spaces. Separate from `clients`, because these name the space in each call. */
  const namingClients = new Map<string, AdminClient>()
  const readText = createTextReader(world, isSecure)
  const listeners = new Set<(isLogin: boolean) => void>()

  const endpointsOf = (space: string): readonly string[] => {
    // The examined non-voters of a large cluster keep changing, and each change would replace the clients.
    const named = servers.flatMap(({ member, address }) =>
      member.name === '' || (large && !memberIdentity(member).votes) ? [] : [address],
    )
    const all = [...new Set([own, ...(servers.length === 0 && isOwnLost ? knownAddresses : named)])]
    if (space === HOME) return all
    return [...all.slice(offset % all.length), ...all].slice(0, Math.min(MAX_ENDPOINTS, all.length))
  }
  const optionsOf = (space: string, auth = users.get(space)): ClientOptions => ({
    endpoints: endpointsOf(space),
    // The page already has every server as an endpoint, or is meant to use a single one.
    dialLeaders: false,
    ...(isSecure && { tls: {} }),
    ...(auth !== undefined && { auth }),
    ...(space !== HOME && { metadata: { 'skein-space': space } }),
  })
  const client = (space: string): AdminClient => {
    const known = clients.get(space) ?? connectAdminClient(world, optionsOf(space))
    clients.set(space, known)
    return known
  }
  const namingClient = (space: string): AdminClient => {
    const known =
      namingClients.get(space) ?? connectAdminClient(world, { ...optionsOf(HOME), endpoints: endpointsOf(space) })
    namingClients.set(space, known)
    return known
  }
  const retire = (all: Map<string, AdminClient>, space: string): void => {
    const old = all.get(space)
    all.delete(space)
    if (old !== undefined) setTimeout(() => old.close(), GRACE_MS)
  }
  const renew = (space: string, isLogin = false): void => {
    retire(clients, space)
    // Available and sharded spaces share the cluster's users, so a cluster login replaces their clients too.
    for (const name of namingClients.keys())
      if (name === space || (space === HOME && isLogin)) retire(namingClients, name)
    for (const listener of listeners) listener(isLogin)
  }
  /**
   * Falls back to the seed addresses. Otherwise a page whose server died just after loading would retry it for ever.
   */
  const fallBackToSeeds = (): void => {
    if (isOwnLost || servers.length > 0 || knownAddresses.length === 0) return
    isOwnLost = true
    renew(HOME)
  }
  const serverOf = (member: Member): Server => ({
    member,
    address: member.id === ownId ? own : addressOfUrl(member.clientUrls[0] ?? member.peerUrls[0] ?? ''),
  })

  let finding: Promise<readonly Server[]> | undefined
  const find = async (): Promise<readonly Server[]> => {
    const before = endpointsOf(HOME).join()
    const home = client(HOME)
    const status = ownId === undefined ? home.status(own, { timeoutMs: REQUEST_TIMEOUT_MS }) : undefined
    const [list, knownAddresses] = await Promise.allSettled([
      home.memberList({ timeoutMs: REQUEST_TIMEOUT_MS }),
      status,
    ])
    if (knownAddresses.status === 'fulfilled') ownId ??= knownAddresses.value?.header?.memberId
    if (list.status === 'fulfilled') {
      large = await summariseCluster(home, list.value.members, REQUEST_TIMEOUT_MS)
      servers = (large?.examined ?? list.value.members).map(serverOf)
    } else if (servers.length === 0) {
      fallBackToSeeds()
      throw list.reason
    }
    if (endpointsOf(HOME).join() !== before) renew(HOME)
    return servers
  }

  return {
    own,
    isSecure,
    client,
    available: (space) => namingClient(space).availableSpace(space),
    sharded: (space) => namingClient(space).shardedSpace(space),
    closeOtherClients(space) {
      for (const all of [clients, namingClients])
        for (const name of all.keys()) if (name !== HOME && name !== space) retire(all, name)
    },
    readMetrics: createMetricsReader(world, readText),
    readText,
    get servers() {
      return servers
    },
    get large() {
      return large
    },
    findServers() {
      // Concurrent callers share one in-flight request.
      finding ??= find().finally(() => (finding = undefined))
      return finding
    },
    async listSpaces(options) {
      const all = await client(HOME).spaces.list({ ...options, serializable: true })
      const isHome = ({ name }: SpaceInfo): number => Number(name === HOME)
      return all.toSorted((one, other) => isHome(other) - isHome(one) || byName(one.name, other.name))
    },
    failOver(space) {
      if (space === HOME) return fallBackToSeeds()
      offset += MAX_ENDPOINTS
      renew(space)
    },
    userOf: (space) => users.get(space)?.username,
    async login(space, user) {
      if (user !== undefined) {
        const trial = connectAdminClient(world, optionsOf(space, user))
        try {
          await trial.users.login(user.username, user.password)
        } finally {
          trial.close()
        }
        users.set(space, user)
      } else users.delete(space)
      renew(space, true)
    },
    onChange(listener) {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
  }
}
