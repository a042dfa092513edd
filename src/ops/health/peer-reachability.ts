/** Uses peers' connection metrics to find members that are running although this client cannot reach them. */
import type { Scrape } from './prometheus.ts'
import type { ServerProbe } from './cluster-state.ts'

/** True if the server did not respond and no local supervisor knows the state of its process. */
export function isInDoubt({ status, process }: ServerProbe): boolean {
  return status === undefined && process === undefined
}

/**
 * Sets `seenBy` on each unreachable member to a peer that is connected to it. `scrapes[i]` are the metrics of
 * `asked[i]`.
 */
export function withPeerConnections(
  probes: readonly ServerProbe[],
  scrapes: readonly (Scrape | undefined)[],
): readonly ServerProbe[] {
  const witnesses = probes.flatMap(({ name }, i) => {
    const metrics = scrapes[i]
    return metrics === undefined ? [] : [{ name, peers: connectedPeers(metrics), versions: versionsOfPeers(metrics) }]
  })
  return probes.map((server) => {
    if (!isInDoubt(server)) return server
    const witness = witnesses.find(({ peers }) => server.id !== undefined && peers.has(server.id))
    return { ...server, seenBy: witness?.name ?? server.seenBy, versionSeen: witness?.versions.get(server.name) }
  })
}

/** Returns the ids of the members that a server is connected to, from its metric `etcd_network_active_peers`. */
function connectedPeers(metrics: Scrape): ReadonlySet<bigint> {
  const connections = metrics.get('etcd_network_active_peers') ?? []
  return new Set(
    connections.flatMap(({ labels: { Remote: id = '' }, value }) =>
      value > 0 && /^[0-9a-f]+$/.test(id) ? [BigInt(`0x${id}`)] : [],
    ),
  )
}

function versionsOfPeers(metrics: Scrape): ReadonlyMap<string, string> {
  const peers = metrics.get('skein_peer_info') ?? []
  return new Map(peers.map(({ labels: { peer = '', version = '' } }) => [peer, version]))
}
