/** Collects what an embedding application's waits depend on. */
import { NEWEST_FEATURE } from '../platform/base/index.ts'
import { whyNotReady } from '../api/etcd/index.ts'
import { rootToken, type ServerCondition } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'

export function conditionOf(server: Server, isChecked: boolean): ServerCondition {
  const { requests, levels } = server
  const restore = requests.clusterRestore()
  const awaitsLevel = levels.awaitsInitialLevel() || levels.staleLevelError(NEWEST_FEATURE) !== undefined
  return {
    status: server.status(),
    unready: whyNotReady(requests),
    isUnchecked: !isChecked,
    levelAwaits: awaitsLevel ? levels.unreported() : undefined,
    restore: restore === undefined ? 'none' : restore.done < restore.steps ? 'running' : 'finished',
    hasQuorum: server.spaces.margins().some(({ space, margin }) => space === 'default' && margin >= 0),
    dependents: server.dependentSpaces(),
    peers: server.homePeers(),
    rootToken: rootToken(server, server.keys.signing),
  }
}
