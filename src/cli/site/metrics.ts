/** The Prometheus endpoint of `skein site sync --listen`. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { exposition } from '../../api/etcd/index.ts'
import { Metrics } from '../../platform/base/index.ts'
import { peerOf, type Link } from '../../ops/node/sites/index.ts'
import type { Agent } from '../../ops/sites/index.ts'
import { formatAddress } from '../../platform/world/index.ts'
import { refuse } from '../exit.ts'

export async function serveMetrics(
  { host, port }: { readonly host: string; readonly port: number },
  link: Link,
  agent: Agent,
): Promise<{ readonly url: string; close(): void }> {
  const startedMs = Date.now()
  const server = createServer((request, response) => {
    if (request.url?.split('?')[0] !== '/metrics') return void response.writeHead(404).end('see /metrics\n')
    response.writeHead(200, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' })
    return void response.end(exposition(measure(link, agent, startedMs).list))
  })
  await once(server.listen({ port, host, exclusive: true }), 'listening').catch(
    ({ code, message }: NodeJS.ErrnoException) =>
      refuse(
        code === 'EADDRINUSE' ? 'address-in-use' : 'invalid-request',
        message,
        'Choose another --listen HOST:PORT.',
      ),
  )
  const bound = server.address() as AddressInfo
  return {
    url: `http://${formatAddress(bound.address, bound.port)}/metrics`,
    close() {
      server.close()
      server.closeAllConnections()
    },
  }
}

function measure(link: Link, agent: Agent, startedMs: number): Metrics {
  const { unacknowledged, heardMs = startedMs, snapshotsTotal, refusedTotal, errors, waiting } = agent.status()
  const labels = { space: link.space, peer: peerOf(link) }
  const ageOf = (ms = Date.now()): number => Math.max(0, Date.now() - ms) / 1_000
  const metrics = new Metrics()
  const oldest = ageOf(unacknowledged.oldestMs)
  metrics.gauge(
    'skein_site_unacknowledged_seconds',
    'Age of the oldest unacknowledged change, or time for which the cluster cannot be read.',
    oldest,
    labels,
  )
  metrics.gauge('skein_site_silent_seconds', 'Time since the other site’s last report.', ageOf(heardMs), labels)
  metrics.gauge('skein_site_errors', 'Errors in the last visit of the carrier.', errors.length, labels)
  metrics.gauge('skein_site_waiting_bundles', 'Received bundles that are not imported yet.', waiting, labels)
  metrics.counter('skein_site_snapshots_total', 'Snapshots exported.', snapshotsTotal, labels)
  metrics.counter('skein_site_refused_total', 'Files and bundles refused.', refusedTotal, labels)
  return metrics
}
