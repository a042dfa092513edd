/**
 * Picks the start revision of a watch without `startRevision`. A lagging server would report the client's own earlier
 * writes as new events, so the watch starts after the highest revision that the client had seen.
 */
import { isOtherCluster, type KnownCluster } from '../rpc/index.ts'

export interface StartRevision {
  /** Returns the first revision to deliver, given the server's revision when it created the watch. */
  after(revision: number, clusterId: bigint): number
  /**
   * Call after each watch creation. If the server's revision was low because its cluster was restored or recreated,
   * calls back with the revision from which to restart the watch.
   */
  confirm(restart: (first: number) => void): void
}

/** Creates the start revision logic for one watch. `revisionNow` must read the store's revision linearizably. */
export function createStartRevision(
  cluster: KnownCluster,
  revisionNow: () => Promise<number | undefined>,
): StartRevision {
  const observed = cluster.reached
  /**
   * The next revision of a server that was behind this client, kept until it is known whether its cluster was restored.
   */
  let firstAtServer: number | undefined
  return {
    after(revision, clusterId) {
      if (revision >= observed.revision || isOtherCluster(observed.clusterId, clusterId)) return revision + 1
      firstAtServer = revision + 1
      return observed.revision + 1
    },
    confirm(restart) {
      if (firstAtServer === undefined) return
      const settle = (now: number | undefined): void => {
        // If reading the current revision fails, the watch stream will break too, and this check reruns on the next
        // server.
        if (now === undefined || firstAtServer === undefined) return
        const first = firstAtServer
        firstAtServer = undefined
        if (now >= observed.revision) return
        cluster.resetRevision(now)
        restart(first)
      }
      revisionNow().then(settle, () => undefined)
    },
  }
}
