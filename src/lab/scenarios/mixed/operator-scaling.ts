/**
 * `skein scale`: a policy and its hook add a server and remove it again. In between the operator moves replicas there,
 * and its machine may be lost. The cluster must come to rest, and shrink once the operator follows its advice.
 */
import { connectClient } from '../../../client/index.ts'
import { followSize, underLock } from '../../../ops/scale/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import type { Stage } from '../../run-case.ts'
import { awaitFixedPoint, followScalingAdvice, lowerReplicationFactors, replaceMachine } from '../scaling-churn.ts'
import { applyToSlots } from '../sim-slots.ts'
import { resizeTargetOf } from './operator-members.ts'
import type { MixedOperator, OperatorStage } from './operator.ts'
import { eventually } from './retry.ts'

const FOUNDERS = 3
const NEW_SERVER = `S${FOUNDERS + 1}`
const HOOK_TIMES = { pollMs: 250, repeatMs: 2_000 } as const
const HOOK_TTL_SECONDS = 3
const TIMEOUT_MS = 3_000
const MAX_GROWN_MS = 2_000
const LOSS_CHANCE = 0.5

export const SCALE: MixedOperator = {
  name: 'scaling',
  // The policy decides the members, and needs the newest feature level.
  excludes: ['drain', 'remove', 'replace', 'upgrade'],
  // They would make another operator replace a founder.
  withoutFaults: ['lost-disk', 'flipped-bits', 'misdirected-writes'],
  server: { voterCount: FOUNDERS },
  shape: (drawn) => ({ ...drawn, servers: FOUNDERS, dataServers: 0, mayJoin: true }),
  start: (operator) => ({
    async act() {
      const stopHook = startHook(operator.stage)
      try {
        await growAndShrink(operator)
      } finally {
        await stopHook()
      }
    },
  }),
}

async function growAndShrink(operator: OperatorStage): Promise<void> {
  const { stage, client, workloads, draw, insist, report, count } = operator
  if (!(await scaleTo(operator, FOUNDERS + 1))) return
  const server = stage.cluster.servers.find(({ name }) => name === NEW_SERVER)
  await eventually(stage, () => server?.member?.id !== undefined)
  const id = server?.member?.id
  if (server === undefined || id === undefined) return report(`terminates: ${NEW_SERVER} does not start`)

  for (const { name, replicas } of await insist(async () => client.spaces.list())) {
    if (name === 'default' || !workloads.some((one) => one.name === name)) continue
    await client.spaces.move(name, replicas[0]?.memberId ?? 0n, id).catch(ignoreFailure)
  }
  await stage.simulation.sleep(draw('grown') * MAX_GROWN_MS)
  // A space that is resized to two replicas would lose its quorum with the machine.
  const mayLose = !operator.mix.operators.includes('resize') || resizeTargetOf(stage.seed) > 2
  if (draw('loss') < LOSS_CHANCE && mayLose && stage.budget.take(id)) {
    count('lostMachines')
    await replaceMachine({ stage, client }, server, 0)
    await setBounds(operator, FOUNDERS)
    await awaitFixedPoint({ stage, client }, FOUNDERS)
    await followScalingAdvice({ stage, client }, FOUNDERS)
  }
  await scaleTo(operator, FOUNDERS)
}

async function setBounds({ perform }: OperatorStage, servers: number): Promise<void> {
  await perform({
    title: `scale --min ${servers} --max ${servers}`,
    steps: 1,
    run: async ({ client }) => client.scaling.setPolicy({ min: servers, max: servers }),
  })
}

/** Returns whether the cluster has reached that size. */
async function scaleTo(operator: OperatorStage, servers: number): Promise<boolean> {
  const { stage, client, report } = operator
  await setBounds(operator, servers)
  let last = ''
  const hasReached = await eventually(stage, async () => {
    const status = await client.scaling.status()
    last = status.reasons.map(({ text }) => text).join('; ')
    await lowerReplicationFactors(operator, status.reasons, servers).catch(ignoreFailure)
    // The request of an earlier command that was killed may have arrived since.
    if (status.policy?.max !== servers) await setBounds(operator, servers)
    return status.members === servers && status.wanted === servers && status.draining.length === 0
  })
  if (!hasReached) report(`terminates: the cluster does not reach ${servers} servers: ${last}`)
  return hasReached
}

function ignoreFailure(error: unknown): void {
  if (!(error instanceof SkeinError)) throw error
}

/** Runs `skein scale run` until the returned function is called. The scenario `scaling` has hooks that misbehave. */
function startHook({ simulation, cluster }: Stage): () => Promise<void> {
  const { world } = simulation.process('scaling-hook')
  const founders = cluster.endpoints.slice(0, FOUNDERS)
  const connect = (endpoints: readonly string[]) =>
    connectClient(world, { ...cluster.access, endpoints, timeoutMs: TIMEOUT_MS })
  const client = connect(founders)
  const eachServer = founders.map((address) => connect([address]))
  const hook = underLock(client, async (resize) => applyToSlots(cluster, resize), HOOK_TTL_SECONDS)
  const stopped = new AbortController()
  const { signal } = stopped
  const following = followSize({ world, client, eachServer, hook, signal, onError: ignoreFailure, ...HOOK_TIMES })
  return async () => {
    stopped.abort()
    await following
    for (const one of [client, ...eachServer]) one.close()
    applyToSlots(cluster, { prefix: 'S', first: 1, servers: FOUNDERS, isGrowOnly: false })
  }
}
