/** Starts the server processes of `skein demo`: the initial cluster, and servers that join later. */
import { SkeinError } from '../../platform/base/index.ts'
import { freePorts } from '../../platform/world/node/index.ts'
import type { ClusterDirectory, ServerView, Supervisor } from '../../ops/node/supervisor/index.ts'
import { createSupervisor, serverName } from '../../ops/node/supervisor/index.ts'
import type { Output } from '../output.ts'
import { SCRIPT } from '../up/up.ts'

/** Attempts to start the cluster: another process may take a free port before a server binds it. */
const MAX_ATTEMPTS = 3

export interface DemoServers {
  /** Bootstraps the cluster. */
  begin(count: number): Promise<Supervisor>
  /** Starts more servers that join the cluster. Resolves once they are serving. */
  join(count: number): Promise<Supervisor>
  stop(): Promise<void>
}

export function createDemoServers(
  cluster: ClusterDirectory,
  directory: string,
  extraArgs: readonly string[],
  output: Output,
): DemoServers {
  const supervisors: Supervisor[] = []
  const running = (): readonly ServerView[] => supervisors.flatMap(({ servers }) => servers)

  const start = async (ports: readonly number[], join: readonly string[]): Promise<Supervisor> => {
    const first = running().length
    const supervisor = createSupervisor({
      script: SCRIPT,
      servers: ports.map((port, i) => ({ name: serverName(first + i), address: `127.0.0.1:${port}` })),
      ...(join.length > 0 && { join }),
      directory,
      keyFile: cluster.keyFile,
      token: cluster.token,
      extraArgs,
      logLevel: 'info',
      onDown: (name, reason) => output.progress(`${name} is down: ${reason}`),
      onStopRequested: () => process.kill(process.pid, 'SIGTERM'),
      onLine: (line) => output.progress(line),
    })
    // Register the supervisor before it starts servers, so that an interrupted demo stops them too.
    supervisors.push(supervisor)
    const [failed] = await supervisor.startAll()
    if (failed !== undefined) throw failed.error
    return supervisor
  }

  return {
    async begin(count) {
      for (let attempt = 1; ; attempt++) {
        try {
          return await start(await freePorts(count), [])
        } catch (error) {
          await supervisors.pop()?.stop()
          if (!(error instanceof SkeinError) || error.code !== 'address-in-use' || attempt === MAX_ATTEMPTS) throw error
        }
      }
    },
    join: async (count) =>
      start(
        await freePorts(count),
        running().map(({ address }) => address),
      ),
    async stop() {
      await Promise.all(supervisors.map(async (supervisor) => supervisor.stop()))
    },
  }
}
