/**
 * Tracks the cluster id and revision in response headers, to detect that the endpoints now lead to a restored or
 * recreated cluster. Watches and leases of the old one then fail instead of hanging.
 */
import { failure, type Failure } from '../../platform/base/index.ts'
import type { ResponseHeader } from '../../protocol/etcd/index.ts'
import type { Clock } from '../../platform/world/index.ts'

/** A cluster id (0n if unknown; some proxies drop it) and a revision that the cluster has reached. */
export type KnownRevision = { readonly clusterId: bigint; readonly revision: number }

export interface KnownCluster {
  /** The cluster id and revision in the most recent response. */
  readonly last: KnownRevision
  /** The highest revision seen. It can exceed `last`, which may come from a lagging server. */
  readonly reached: KnownRevision
  /** When the most recent response arrived, on the monotonic clock. */
  readonly lastMs: number
  /** Records the cluster id and revision of a response. Call it with every etcd API response. */
  observe(response: unknown): void
  /**
   * Lowers the highest revision seen, after a linearizable read has shown that the cluster was restored or recreated.
   */
  resetRevision(revision: number): void
}

type ResponseWithHeader = { readonly header?: ResponseHeader }

export function createKnownCluster(clock: Pick<Clock, 'monotonicMs'>): KnownCluster {
  let last: KnownRevision = { clusterId: 0n, revision: 0 }
  let reached = last
  let lastMs = Number.NEGATIVE_INFINITY
  return {
    get last() {
      return last
    },
    get reached() {
      return reached
    },
    get lastMs() {
      return lastMs
    },
    observe(response) {
      const { header } = response as ResponseWithHeader
      // Member and alarm responses have no revision.
      if (header === undefined || header.revision <= 0) return
      last = header
      if (header.revision > reached.revision || isOtherCluster(reached.clusterId, header.clusterId)) reached = header
      lastMs = clock.monotonicMs()
    },
    resetRevision(revision) {
      reached = { clusterId: reached.clusterId, revision }
    },
  }
}

export function isOtherCluster(expected: bigint, found: bigint): boolean {
  return expected !== 0n && found !== 0n && expected !== found
}

const HINT =
  'Read what you need again, and resume from there: revisions, leases and locks of the old cluster mean nothing in this one.'

/** The error for an operation (`what`) whose cluster id has changed. */
export function otherCluster(what: string, expected: bigint, found: bigint): Failure {
  const text = `${what} began in cluster ${expected.toString(16)}, but the endpoint now belongs to cluster ${found.toString(16)}`
  return { ...failure('wrong-cluster', text, { expected, found }), hint: HINT }
}

/** The error for a cluster that has the expected cluster id, but another random identity. */
export function otherIdentity(what: string): Failure {
  const text = `${what} began in another cluster than the one that answers now: it was restored from a backup or recreated`
  return { ...failure('wrong-cluster', text), hint: HINT }
}

/** The error for a revision that has gone backwards. A cluster recreated with the same names keeps its id. */
export function earlierRevision(what: string, reached: number, found: number): Failure {
  const text = `${what} has reached revision ${reached}, and the cluster that answers now is only at ${found}: it was restored from a backup or recreated`
  return { ...failure('wrong-cluster', text, { told: reached, found }), hint: HINT }
}
