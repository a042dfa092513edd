/**
 * Rotates the cluster key by the manual's three rolling restarts. The cluster's own check `peers` fails if a member
 * rejects another meanwhile. The other checks are named:
 *
 * - `rotation-advice`: `doctor` calls the next step safe only if every server has finished this one, and then does;
 * - `rotation-credentials`: an S3 secret works exactly while the servers have the key that it derives from.
 */
import { accessKeySecret } from '../../../replication/transport/index.ts'
import { examine } from '../../doctor.ts'
import { SIM_CLUSTER_KEY as OLD_KEY, type SimServer } from '../../sim-server.ts'
import { sendS3Request } from '../s3-client.ts'
import type { MixedOperator, OperatorStage } from './operator.ts'
import { eventually } from './retry.ts'

export const NEW_KEY: Uint8Array = OLD_KEY.map((byte) => byte + 1)
const STEPS = [
  { clusterKey: OLD_KEY, acceptClusterKey: NEW_KEY },
  { clusterKey: NEW_KEY, acceptClusterKey: OLD_KEY },
  { clusterKey: NEW_KEY },
] as const
/** A server that has not stopped by then is killed, as by a service manager. */
const STOP_MS = 500
const MAX_PAUSE_MS = 300
/** After each restart. The cluster then keeps its mix of keys until the faults are over. */
const INTERRUPTION_CHANCE = 0.1
const POLL_MS = 20

export const ROTATE_KEY: MixedOperator = {
  name: 'rotate-key',
  // The first two start servers with the lab's key. The third expects each finding to be about its own faults.
  excludes: ['replace', 'scaling', 'doctor'],
  start(operator) {
    const { stage, workloads, draw, report } = operator
    const { simulation, cluster } = stage
    // The clients of a bucket never replace their access key, so the old key has to stay accepted.
    const hasBucket =
      workloads.some(({ kind }) => kind === 'bucket') ||
      operator.mix.operators.some((name) => name === 'restore-bucket' || name === 'restore-cluster')
    const steps = hasBucket ? STEPS.slice(0, 2) : STEPS
    /** The index of the last step that each server has taken. */
    const taken = new Map<SimServer, number>()
    const stepOf = (server: SimServer): number => taken.get(server) ?? -1
    const members = (): readonly SimServer[] => cluster.servers.filter(({ removed }) => !removed)
    const completedStep = (): number => Math.min(...members().map(stepOf))
    const isBetweenSteps = (): boolean => members().every((server) => stepOf(server) === completedStep())
    const isComplete = (): boolean => completedStep() === steps.length - 1

    const restartNext = async (): Promise<void> => {
      const server = members().find((one) => stepOf(one) === completedStep()) as SimServer
      if (!taken.has(server)) server.configure?.(() => steps[stepOf(server)] ?? {})
      taken.set(server, stepOf(server) + 1)
      await restart(operator, server)
    }

    const isCalledSafe = async (): Promise<boolean> => {
      const result = await operator.perform({
        title: 'doctor',
        run: async (process) =>
          examine(
            process,
            members().map(({ address }) => address),
          ),
        retries: ({ code }) => code === 'authentication-failed',
      })
      return result.type === 'done' && result.report.some(({ code }) => code === 'key-rotation-ready')
    }

    return {
      // `doctor` would make the operator wait until the faults and the load are over, so the model decides here.
      async act() {
        const hasAllJoined = members().every(({ member }) => member?.id !== undefined)
        const hasTime = (): boolean => hasAllJoined && simulation.nowMs + STOP_MS < stage.workloadEndMs
        while (!isComplete() && hasTime()) {
          await restartNext()
          operator.count('restarts under load')
          await simulation.sleep(draw('pause') * MAX_PAUSE_MS)
          if (draw('interrupted') < INTERRUPTION_CHANCE) break
        }
        // A member that is being removed may be unlisted, and still run.
        const mayBeSafe = isBetweenSteps() || operator.mix.operators.includes('remove')
        if ((await isCalledSafe()) && !mayBeSafe) report('rotation-advice: doctor calls an unfinished step safe')
      },
      async settle() {
        const areAllServing = (): boolean => members().every(({ running }) => running?.status().leader !== undefined)
        while (!isComplete()) {
          if (isBetweenSteps() && completedStep() >= 0 && !(await eventually(stage, isCalledSafe)))
            return report('rotation-advice: doctor never calls the next step safe')
          await restartNext()
          if (!(await eventually(stage, areAllServing))) return report('terminates: a restarted server does not rejoin')
        }
        return checkSecrets(operator, members(), steps.length < STEPS.length)
      },
    }
  },
}

/** A server that a fault keeps down gets its new options when it starts. */
async function restart({ stage: { simulation } }: OperatorStage, server: SimServer): Promise<void> {
  if (!server.up) return
  const { world } = server.process
  const isOldProcess = (): boolean => server.up && server.process.world === world
  server.stop()
  const endMs = simulation.nowMs + STOP_MS
  while (isOldProcess() && simulation.nowMs < endMs) await simulation.sleep(POLL_MS)
  if (isOldProcess()) server.crash({ keepWrites: true, silent: false })
  server.start()
}

async function checkSecrets(
  operator: OperatorStage,
  servers: readonly SimServer[],
  isOldAccepted: boolean,
): Promise<void> {
  const { stage, client, insist, report } = operator
  const { world } = stage.simulation.process('model')
  const { id, secret: issued } = await insist(async () => client.accessKeys.create())
  for (const { name, address } of servers)
    for (const secret of [issued, accessKeySecret(OLD_KEY, id)]) {
      const expected = secret === issued || isOldAccepted ? 200 : 403
      const request = { method: 'GET', path: '/' }
      // A restarted server may first have to learn the cluster's time.
      const isAsExpected = async (): Promise<boolean> =>
        (await sendS3Request(world, address, { id, secret }, request)).status === expected
      if (!(await eventually(stage, isAsExpected)))
        report(
          `rotation-credentials: ${name} does not answer the ${secret === issued ? 'new' : 'old'} secret with ${expected}`,
        )
    }
}
