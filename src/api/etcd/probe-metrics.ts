/**
 * Health probe metrics, with etcd's names and labels. As in etcd, a check has no series until it has run. Source: etcd
 * 3.5 `server/etcdserver/api/etcdhttp/health.go`.
 */
import { Metrics, type Metric } from '../../platform/base/index.ts'

type Counted = { readonly probe: string; readonly name: string; didPass: boolean; passed: number; failed: number }

export class ProbeResults {
  readonly #checks = new Map<string, Counted>()
  #healthy = 0
  #unhealthy = 0

  /** Records the result of one `/health` request. */
  countHealth(isHealthy: boolean): void {
    if (isHealthy) this.#healthy++
    else this.#unhealthy++
  }

  /** Records the result of one health check. `probe` is `livez` or `readyz`. */
  count(probe: string, name: string, didPass: boolean): void {
    const id = `${probe}/${name}`
    const counted = this.#checks.get(id) ?? { probe, name, didPass, passed: 0, failed: 0 }
    this.#checks.set(id, counted)
    counted.didPass = didPass
    if (didPass) counted.passed++
    else counted.failed++
  }

  metrics(): readonly Metric[] {
    const to = new Metrics()
    to.counter('etcd_server_health_success', 'Successful /health checks.', this.#healthy)
    to.counter('etcd_server_health_failures', 'Failed /health checks.', this.#unhealthy)
    for (const { probe, name, didPass } of this.#checks.values())
      to.gauge('etcd_server_healthcheck', 'Whether the last run of the health check passed.', didPass ? 1 : 0, {
        type: probe,
        name,
      })
    const help = 'Runs of the health check, by result.'
    for (const { probe, name, passed, failed } of this.#checks.values())
      for (const [status, count] of Object.entries({ success: passed, error: failed }))
        if (count > 0) to.counter('etcd_server_healthchecks_total', help, count, { type: probe, name, status })
    return to.list
  }
}
