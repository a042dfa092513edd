/**
 * `--from-directory`: serves copies of data directories inside this process. Each server reaches no other, so none votes
 * in its cluster, and no port is opened.
 */
import { rootToken, type RunningServer } from '../../cluster/member/index.ts'
import { withSurvivors, type Survivors } from '../../ops/backup/index.ts'
import { blameOriginal, withDirectoryCopies, type DirectoryCopy } from '../../ops/node/backup/index.ts'
import { refuse, SkeinError, type Failure } from '../../platform/base/index.ts'
import { createPrivateNetwork, type World } from '../../platform/world/index.ts'
import { startServer } from '../../server/index.ts'

/** One token must outlast the backup. */
const TOKEN_TTL_MS = 7 * 86_400_000

export async function withDirectories<T>(
  host: World,
  directories: readonly string[],
  timeoutMs: number,
  use: (survivors: Survivors) => Promise<T>,
): Promise<T> {
  const later = (callback: () => void): void => host.endOfTurn(callback)
  const network = createPrivateNetwork(later)
  const nowhere = createPrivateNetwork(later)
  const isolated: World = { ...host, network: { ...network, dial: (...call) => nowhere.dial(...call) } }
  const clusterKey = host.random.bytes(32)
  const servers = new Map<DirectoryCopy, RunningServer>()
  const removals = new Map<DirectoryCopy, Failure>()

  const serve = async (copy: DirectoryCopy): Promise<RunningServer> =>
    new Promise((resolve, reject) => {
      const { name, dataDirectory, engine } = copy
      const listen = `copy-${servers.size + 1}:7701`
      startServer(
        isolated,
        {
          name,
          dataDirectory,
          engine,
          listen,
          join: [listen],
          clusterKey,
          insecure: true,
          authTokenTtlMs: TOKEN_TTL_MS,
        },
        (event) => void (event.type === 'removed' && removals.set(copy, event.reason)),
        (started) => (started.ok ? resolve(started.value) : reject(new SkeinError(started.error))),
      )
    })

  const stopAll = async (): Promise<unknown> =>
    Promise.all(Array.from(servers.values(), async (server) => new Promise<void>((stopped) => server.stop(stopped))))

  /** Unlike an endpoint, a directory is never skipped. */
  const useAll = async (survivors: Survivors): Promise<T> => {
    for (const [{ original }, { address }] of servers)
      if (survivors.every((survivor) => survivor.address !== address))
        refuse(
          'unreachable',
          `cannot read ${original}: the server on its copy has stopped`,
          'Leave that directory out.',
        )
    return use(survivors)
  }

  return withDirectoryCopies(host, directories, async (copies) => {
    try {
      for (const copy of copies)
        servers.set(copy, await serve(copy).catch((error: unknown) => blameOriginal(copy, error)))
      const endpoints = Array.from(servers.values(), ({ address }) => address)
      const options = {
        endpoints,
        dialLeaders: false,
        timeoutMs,
        metadata: { token: rootToken(host, clusterKey) },
      }
      return await withSurvivors({ ...host, network }, options, useAll)
    } catch (error) {
      // A server closes its listener first, and reports its removal only once it has stopped.
      await stopAll()
      for (const [copy, reason] of removals) blameOriginal(copy, new SkeinError(reason))
      throw error
    } finally {
      await stopAll()
    }
  })
}
