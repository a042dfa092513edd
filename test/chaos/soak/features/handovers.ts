/** Two processes of an application share a server's directory, and hand it over after SIGTERM and after SIGKILL. */
import { existsSync } from 'node:fs'
import { serverName } from '../../../../src/lab/real/command-lines.ts'
import { createProcess, type RealProcess } from '../../../../src/lab/real/process.ts'
import { awaitNoProblems } from '../cluster.ts'
import { startMarkerOf } from '../coverage.ts'
import type { Feature } from '../feature.ts'
import { SPARED_SERVER } from '../layout.ts'
import { stopGracefully } from '../operations.ts'
import type { Soak } from '../windows.ts'

export const HANDOVERS: Feature = {
  cases: ['handovers after SIGTERM', 'handovers after SIGKILL'],
  start(soak) {
    const servers = soak.cluster.layout.embedded.filter((server) => server !== SPARED_SERVER)
    const run = async (round: number): Promise<void> => handOver(soak, servers[round % servers.length] as number)
    return { procedures: [{ name: 'two processes hand a server over', run }] }
  },
}

/** The workloads' checkers find a lost write or job. This checks that the remaining process serves. */
async function handOver(soak: Soak, server: number): Promise<void> {
  const { cluster } = soak
  const name = serverName(server)
  // `join` is right for a founder's directory too, and `cluster` not for that of a replacement.
  const command = cluster.commandOf(server, { isShared: true, replaceLostDisk: true })
  const [first, second] = [createProcess(command), createProcess(command)]
  const start = async (child: RealProcess): Promise<void> => {
    child.start()
    await awaitNoProblems(async () => {
      if (child.pid === undefined) throw new Error(`a process of ${name} has exited: ${child.stderrTail.trim()}`)
      return existsSync(startMarkerOf(cluster.directory, child.pid)) ? [] : [`a process of ${name} has not started`]
    })
  }
  await stopGracefully(soak, server)
  try {
    await start(first)
    await start(second)
    await stopGracefully(soak, server, first)
    await cluster.awaitHealthy('/readyz', [server, second])
    soak.reached('handovers after SIGTERM')
    await start(first)
    await second.kill()
    await cluster.awaitHealthy('/readyz', [server, first])
    soak.reached('handovers after SIGKILL')
    await stopGracefully(soak, server, first)
  } finally {
    await Promise.all([first.kill(), second.kill()])
    cluster.processes[server]?.start()
  }
}
