/** A human-readable name for this process in cluster listings: service, host and pid. */
import os from 'node:os'
import process from 'node:process'

/** Longer service and host names are truncated, so that the name fits wherever it is stored. */
const MAX_NAME_CHARS = 60

/**
 * Returns for instance `shop-7 (pid 41)`. The service name from `OTEL_SERVICE_NAME` is prepended, unless the host name
 * starts with it, as in Kubernetes.
 */
export function processName(host: string = os.hostname()): string {
  const service = process.env['OTEL_SERVICE_NAME']?.trim() ?? ''
  const where = host.startsWith(service) ? host : `${service} on ${host}`
  const name = where.replaceAll(/[\s\p{Cc}]+/gu, ' ').trim()
  return `${name.slice(0, MAX_NAME_CHARS)} (pid ${process.pid})`
}
