/**
 * Watches a whole sharded space under writes. Key versions increase by one per write, which reveals lost, duplicated or
 * reordered events. The watch periodically restarts from its resume token, and may be distant or slow so that shards
 * split while it lags.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { codecs, connectClient, type ShardedSpace } from '../../client/index.ts'
import type { Stage } from '../run-case.ts'

export interface ShardedWatcher {
  begin(): void
  /** Waits for the watch to catch up, and returns the problems found. */
  end(users: ShardedSpace<number>): Promise<readonly string[]>
}

const PAUSE_MS = 50
const WAIT_LIMIT_MS = 30_000

export type WatcherOptions = {
  readonly name: string
  /** Latency added between the servers and this watcher. */
  readonly addedMs?: number
  /** How long the watcher pauses after each batch of events, until the workload ends. */
  readonly pauseMs?: number
  /** Number of event batches after which the watch is closed and reopened from its resume token. */
  readonly batches: number
}

export function createShardedWatcher(
  { simulation, cluster, workloadEndMs }: Stage,
  space: string,
  { name, addedMs = 0, pauseMs = 0, batches: mostBatches }: WatcherOptions,
): ShardedWatcher {
  const problems: string[] = []
  const report = (problem: string): void => {
    simulation.onlooker?.problem(problem)
    problems.push(problem)
  }
  /** The last version of each key that the watch delivered; 0 after a deletion. */
  const versions = new Map<string, number>()
  let token: string | undefined
  let isOver = false

  const note = (key: string, version: number): void => {
    const before = versions.get(key)
    if (before !== undefined && version !== before + 1 && version !== 0)
      report(`watch: ${key} came with version ${version} after version ${before}`)
    versions.set(key, version)
  }

  const watchOnce = async (users: ShardedSpace): Promise<void> => {
    const watch = users.watch(token === undefined ? {} : { after: token })
    let batches = 0
    for await (const { events } of watch) {
      for (const { entry } of events) note(entry.key, entry.version)
      ;({ token } = watch)
      if (isOver || (++batches >= mostBatches && token !== undefined)) return
      if (pauseMs > 0 && simulation.nowMs < workloadEndMs) await simulation.sleep(pauseMs)
    }
  }

  const follow = async (): Promise<void> => {
    const { world } = simulation.process(name)
    if (addedMs > 0)
      for (const server of cluster.servers)
        for (const [from, to] of [
          [server.name, name],
          [name, server.name],
        ] as const)
          simulation.link(from, to).impair({ addedMs })
    const client = connectClient(world, {
      ...cluster.access,
      endpoints: cluster.endpoints,
    })
    const users = client.space(space, { kind: 'sharded' }).with({ codec: codecs.text })
    const goesOn = (): boolean => !isOver
    while (goesOn()) {
      try {
        await watchOnce(users)
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        if (error.code === 'compacted') {
          // Start a fresh watch: this one lagged so long that a parent shard deleted the keys it had handed to its
          // child.
          token = undefined
          versions.clear()
        } else if (!error.retryable) report(`watch: the watch of ${name} ended with ${error.code}: ${error.message}`)
        await simulation.sleep(PAUSE_MS)
      }
    }
    client.close()
  }

  return {
    begin: () => void follow(),
    async end(users) {
      const endMs = simulation.nowMs + WAIT_LIMIT_MS
      for (;;) {
        const behind = (await users.scan().all()).filter(({ key, version }) => {
          const received = versions.get(key)
          return received !== undefined && received !== version
        })
        if (behind.length === 0) break
        if (simulation.nowMs >= endMs) {
          report(`watch: ${name} never received the last change of ${behind.map(({ key }) => key).join(', ')}`)
          break
        }
        await simulation.sleep(PAUSE_MS)
      }
      isOver = true
      await users.put('end', 0)
      return problems
    },
  }
}
