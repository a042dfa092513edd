/**
 * Picks the start revision of a watch without `startRevision`. A lagging server would report the client's own earlier
 * writes as new events, so the watch starts after the highest revision that the client had seen.
 */
import type { KnownCluster } from '../rpc/cluster-identity.ts'
import { isOtherCluster } from '../rpc/cluster-identity.ts'

export interface StartRevision {
  /** Returns the first revision to deliver, given the server's revision when it created the watch. */
  after(revision: number, clusterId: bigint): number
  /**
   * Call after each watch creation. If the server was behind because its cluster was restored or recreated, calls back
   * with the revision to restart from.
   */
  confirm(restart: (first: number) => void): void
}

/** `revisionNow` must be a linearizable read. */
export function createStartRevision(
  cluster: KnownCluster,
  revisionNow: () => Promise<number | undefined>,
): StartRevision {
  const heard = cluster.reached
  /** The lagging server's next revision, kept until it is known whether it lagged or the cluster was reset. */
  let firstThere: number | undefined
  return {
    after(revision, clusterId) {
      if (revision >= heard.revision || isOtherCluster(heard.clusterId, clusterId)) return revision + 1
      firstThere = revision + 1
      return heard.revision + 1
    },
    confirm(restart) {
      if (firstThere === undefined) return
      const settle = (now: number | undefined): void => {
        // If the read fails, the stream will break too, and the check reruns on the next server.
        if (now === undefined || firstThere === undefined) return
        const first = firstThere
        firstThere = undefined
        if (now >= heard.revision) return
        cluster.resetRevision(now)
        restart(first)
      }
      revisionNow().then(settle, () => undefined)
    },
  }
}
