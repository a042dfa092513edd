/**
 * `skein upgrade finish`: the cluster leaves the previous release’s level under load, often while one server is
 * partitioned from its peers. `single-server-clients.ts` checks what applications see of that.
 */
import { MAX_SUPPORTED_LEVEL } from '../../../platform/base/index.ts'
import type { SimServer } from '../../cluster.ts'
import type { MixedOperator, OperatorStage } from './operator.ts'
import { eventually } from './retry.ts'
import { PREVIOUS_RELEASE } from './shape.ts'
import { remember, resumeAfterSplit, useNewFeatures } from './single-server-clients.ts'

const PARTITION_CHANCE = 0.7
const PARTITION_MS = 5_000
/** Longer than a client refetches a shard map before it rejects a resume token. */
const LONG_PARTITION_MS = 25_000

export const UPGRADE: MixedOperator = {
  name: 'upgrade',
  rounds: 2,
  shape: (drawn) => ({ ...drawn, release: PREVIOUS_RELEASE }),
  start(operator) {
    const { stage, perform, draw, pick } = operator
    const { simulation, cluster } = stage
    const isRaised = (): boolean => cluster.leader()?.running?.status().level === MAX_SUPPORTED_LEVEL
    const drawFollower = (): SimServer =>
      pick(
        'lagging',
        cluster.servers.filter((server) => !server.removed && server !== cluster.leader()),
      )
    let checkRemembered: (() => Promise<void>) | undefined
    return {
      async act() {
        checkRemembered ??= await remember(operator)
        // The liveness check that follows the workload has faults of its own.
        const healMs = Math.min(simulation.nowMs + PARTITION_MS, stage.workloadEndMs)
        if (!isRaised() && healMs > simulation.nowMs && draw('partition') < PARTITION_CHANCE)
          isolate(operator, drawFollower(), healMs)
        // Applications do not wait for the operator, who may pause and repeat the command until the partition is over.
        let isRunning = true
        const using = eventually(stage, () => isRaised() || !isRunning).then(async () =>
          isRaised() ? useNewFeatures(operator) : undefined,
        )
        await perform({
          title: 'upgrade finish',
          steps: 1,
          run: async ({ client }) => client.maintenance.finishUpgrade(),
          // A member that is down or has never started has not reported its version.
          allows: ({ code, message }) =>
            (code === 'config-change-refused' || (code === 'unimplemented' && !message.includes('install'))) && 'race',
          checkDone: async () => ((await eventually(stage, isRaised)) ? [] : ['the feature level has not risen']),
        })
        isRunning = false
        await using
      },
      async settle() {
        if (!isRaised()) return
        await checkRemembered?.()
        const lagging = drawFollower()
        const healMs = simulation.nowMs + LONG_PARTITION_MS
        await resumeAfterSplit(operator, lagging, () => isolate(operator, lagging, healMs))
        await simulation.sleep(Math.max(0, healMs - simulation.nowMs))
      },
    }
  },
}

/** Partitions a server from its peers, but not from clients. */
function isolate({ stage: { simulation, cluster } }: OperatorStage, { name }: SimServer, healMs: number): void {
  for (const peer of cluster.servers) {
    if (peer.name === name) continue
    simulation.partition(name, peer.name)
    simulation.at(Math.max(healMs, simulation.nowMs), () => simulation.heal(name, peer.name))
  }
}
