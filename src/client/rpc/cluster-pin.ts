/**
 * Keeps a client and its spaces with one cluster: that of its first call, or of its embedded server. When an endpoint
 * answers for another one, the client surveys all endpoints, and `cluster-choice.ts` decides whether it follows.
 */
import type { Address, World } from '../../platform/world/index.ts'
import { chooseCluster, isSameCluster, type ClusterChoice, type ClusterName } from './cluster-choice.ts'
import { createServerConnection } from './connection.ts'
import type { ClusterGate } from './dialling.ts'
import { checkedEndpoint } from './endpoints.ts'
import type { ClientOptions } from './options.ts'

const SURVEY_TIMEOUT_MS = 2_000
const SURVEY_PAUSE_MS = 1_000

/** Symbols, because the clients of spaces copy the options, and applications must not set these. */
const PIN: unique symbol = Symbol.for('skein.pin')
const OWN_SERVER: unique symbol = Symbol.for('skein.ownServer')
type OwnServer = { readonly clusterId: bigint; readonly address: Address }
type PinnedOptions = ClientOptions & { readonly [PIN]?: ClusterGate; readonly [OWN_SERVER]?: OwnServer }

/** The options of a client that never leaves this server's cluster. */
export function boundToServer(options: ClientOptions, server: OwnServer): ClientOptions {
  const bound: PinnedOptions = { ...options, [OWN_SERVER]: server }
  return bound
}

/** All clients that are made from the result share one pin. */
export function withClusterPin(world: World, options: ClientOptions): ClientOptions {
  const { [PIN]: pin, [OWN_SERVER]: server }: PinnedOptions = options
  if (pin !== undefined || (server === undefined && options.endpoints.length === 1)) return options
  const pinned: PinnedOptions = { ...options, [PIN]: server ? fixedPin(server) : movablePin(world, options) }
  return pinned
}

export const clusterPinOf = (options: ClientOptions): ClusterGate | undefined => (options as PinnedOptions)[PIN]

function fixedPin(server: OwnServer): ClusterGate {
  let own: ClusterName = server
  return {
    onHandshake(address, cluster, done) {
      if (address === server.address && cluster.clusterId === server.clusterId) own = cluster
      done()
    },
    admits: (cluster) => isSameCluster(own, cluster),
  }
}

function movablePin(world: World, { endpoints, tls }: ClientOptions): ClusterGate {
  const lastSeen = new Map<Address, ClusterName>()
  let choice: ClusterChoice | undefined
  /** The handshakes that wait for the running survey. */
  let waiting: (() => void)[] | undefined
  let surveyedMs = Number.NEGATIVE_INFINITY

  const decide = (up: ReadonlySet<Address>): void => {
    surveyedMs = world.clock.monotonicMs()
    const surveyed = Array.from(lastSeen, ([address, cluster]) => ({ cluster, isUp: up.has(address) }))
    choice &&= chooseCluster(choice, surveyed, surveyedMs)
    const callbacks = waiting ?? []
    waiting = undefined
    for (const callback of callbacks) callback()
  }
  // On new connections, because an idle one may lead to a machine that is gone.
  const survey = (done: () => void): void => {
    if (waiting !== undefined) return void waiting.push(done)
    waiting = [done]
    const up = new Set<Address>()
    let pending = endpoints.length
    for (const address of endpoints.map(checkedEndpoint)) {
      const connection = createServerConnection(world, address, tls, SURVEY_TIMEOUT_MS)
      connection.ensureHandshake(world.clock.monotonicMs() + SURVEY_TIMEOUT_MS, (server) => {
        connection.close()
        if (server !== undefined) {
          lastSeen.set(address, server)
          up.add(address)
        }
        if (--pending === 0) decide(up)
      })
    }
  }

  return {
    onHandshake(address, cluster, done) {
      lastSeen.set(address, cluster)
      if (choice === undefined) return done()
      if (!isSameCluster(choice.current, cluster)) return survey(done)
      const current = cluster.identity === undefined ? choice.current : cluster
      choice = { ...choice, current, silentSinceMs: undefined }
      return done()
    },
    admits(cluster) {
      choice ??= { current: cluster }
      if (isSameCluster(choice.current, cluster)) return true
      if (waiting === undefined && world.clock.monotonicMs() - surveyedMs >= SURVEY_PAUSE_MS) survey(() => undefined)
      return false
    },
  }
}
