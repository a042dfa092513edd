/** Answers plain HTTP on the same port, as etcd does: probes, `/version` and `/metrics`. */
import { utf8, type Metric } from '../../platform/base/index.ts'
import type { HttpResponse } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { exposition } from './prometheus.ts'
import { createProbes, type Backfill } from './probes.ts'
import { CLUSTER_VERSION, ETCD_VERSION } from './version.ts'

/** The probes that `mc ready` and health checks written for MinIO use. */
const MINIO_PROBES: ReadonlyMap<string, string> = new Map([
  ['/minio/health/live', '/livez'],
  ['/minio/health/ready', '/readyz'],
  ['/minio/health/cluster', '/readyz'],
  ['/minio/health/cluster/read', '/readyz'],
])

/**
 * Health probes need no client certificate. `/metrics` does: it exposes member names and client activity, and scrapers
 * can present one.
 */
export function isProbe(path: string): boolean {
  return MINIO_PROBES.has(path) || /^\/(?:health|version|livez(?:\/\w+)?|readyz(?:\/\w+)?)$/.test(path)
}

export function httpResponses(
  requests: Requests,
  version: string,
  metrics: () => readonly Metric[],
  backfill: Backfill = () => undefined,
): (method: string, path: string, query: string) => HttpResponse | undefined {
  const probes = createProbes(requests, backfill)
  return (method, path, query) => {
    if (method !== 'GET' && method !== 'HEAD')
      return json(405, { error: `${method} is not served here, only GET and HEAD, and S3 for signed requests` })
    // This asks whether the server may be stopped, which its readiness does not tell.
    if (MINIO_PROBES.has(path) && new URLSearchParams(query).get('maintenance') === 'true')
      return json(501, { error: 'maintenance is not supported: see the failure margin in skein status' })
    switch (path) {
      case '/version':
        return json(200, { etcdserver: ETCD_VERSION, etcdcluster: `${CLUSTER_VERSION}.0`, skein: version })
      case '/metrics': {
        const body = utf8(exposition([...metrics(), ...probes.metrics()]))
        return { status: 200, contentType: 'text/plain; version=0.0.4', body }
      }
      default:
        return probes.answer(MINIO_PROBES.get(path) ?? path, query)
    }
  }
}

export function json(status: number, value: unknown): HttpResponse {
  return { status, contentType: 'application/json', body: utf8(`${JSON.stringify(value)}\n`) }
}
