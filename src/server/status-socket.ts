/**
 * Reports a server's condition to the other processes that have opened its directory: one line of JSON for each byte
 * received. That byte is the highest feature level that the process supports; 0.11.0 sends 10. The connection closes
 * with the server's World, after the directory lock is released, which starts the takeover. Other versions read it, so
 * fields are only added, and none may grant a permission.
 */
import type { RunningServer, ServerCondition, ServerOptions } from '../cluster/member/index.ts'
import { MAX_SUPPORTED_LEVEL, utf8, type Result } from '../platform/base/index.ts'
import type { Connection, ConnectionHandlers, World } from '../platform/world/index.ts'

/** What waits and probes need of a `ServerCondition`. */
export type SharedCondition = Pick<ServerCondition, 'unready' | 'clusterProblem' | 'levelAwaits' | 'restore'> & {
  readonly status: { readonly leader: bigint | string | undefined; readonly revision: number }
}

export type StatusReport = {
  readonly name: string
  readonly address: string
  readonly clusterId: string
  readonly level: number
  readonly awaitsRestore: boolean
  /** Undefined while the server stops. */
  readonly condition: SharedCondition | undefined
}

/** Opens the socket if the options have one. Stops the server if that fails. */
export function withStatusSocket(
  world: World,
  { sharing }: ServerOptions,
  started: Result<RunningServer>,
  done: (result: Result<RunningServer>) => void,
): void {
  if (sharing === undefined || !started.ok) return done(started)
  const server = started.value
  const accept = (connection: Connection): ConnectionHandlers => {
    let onOlderLeft: (() => void) | undefined
    return {
      onData(requests) {
        if (requests.some((level) => level < MAX_SUPPORTED_LEVEL)) onOlderLeft ??= server.onOlderCaller()
        const line = `${JSON.stringify(reportOf(server, sharing.awaitsRestore))}\n`
        if (!connection.write(utf8(line.repeat(requests.length)))) connection.pause()
      },
      onDrain: () => connection.resume(),
      onClose: () => onOlderLeft?.(),
    }
  }
  return world.network.listen(sharing.status, {}, accept, (listening) =>
    listening.ok ? done(started) : server.stop(() => done(listening)),
  )
}

function reportOf(server: RunningServer, awaitsRestore: boolean): StatusReport {
  const { name, level, leader, revision } = server.status()
  const full = server.condition()
  const condition = full && {
    unready: full.unready,
    clusterProblem: full.clusterProblem,
    levelAwaits: full.levelAwaits,
    restore: full.restore,
    status: { leader: leader?.toString(), revision },
  }
  return { name, address: server.address, clusterId: String(server.clusterId), level, awaitsRestore, condition }
}
