/** Reports an attempt to grow a cluster by a longer `cluster` list. */
import type { Finding } from './findings.ts'
import { formatList } from './format.ts'
import type { Scrape } from './prometheus.ts'

export function examineClusterLists(
  servers: readonly { readonly name: string }[],
  scrapes: readonly (Scrape | undefined)[],
): Finding[] {
  const findings = servers.flatMap(({ name }, i): Finding[] => {
    const peers = (scrapes[i]?.get('skein_peer_not_joined') ?? []).map(({ labels }) => labels['peer'] ?? '')
    if (peers.length === 0) return []
    const added = formatList(peers)
    return [
      {
        code: 'not-joined',
        severity: 'warning',
        server: name,
        what: `The cluster list of ${name} has grown by ${added}, but the cluster has not. A new server with that list cannot start.`,
        evidence: peers.map((peer) => `skein_peer_not_joined{peer="${peer}"} 1`),
        fix: `Start ${added} with --join (the option join) in place of --cluster, or shorten the list.`,
      },
    ]
  })
  // The founders have the same list.
  return findings.slice(0, 1)
}
