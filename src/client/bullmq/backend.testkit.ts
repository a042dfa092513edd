/** Back ends on simulated machines. BullMQ's own classes use real timers, so tests make their calls. */
import type { JobJson, JobsOptions, MinimalJob } from 'bullmq'
import { requireBullmq } from '../../platform/world/node/index.ts'
import { connectClient, type Client, type ClientOptions } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import type { BackendOptions, BackendRole } from './connection.ts'
import { openBackend, type SkeinBackend } from './index.ts'

export type Machine = {
  readonly client: Client
  /** What `Date.now()` returns there. */
  readonly nowMs: () => number
  readonly open: (options?: BackendOptions, name?: string, role?: BackendRole) => SkeinBackend
  /** A job as BullMQ passes it on this machine. */
  readonly job: (opts?: JobsOptions) => JobJson
}
type MachineOptions = Partial<ClientOptions> & { readonly aheadMs?: number }
export type MachineScene = Scene & { readonly machine: (options?: MachineOptions) => Machine }

export const named = (id: string): MinimalJob => ({ id }) as MinimalJob

/** Resolves with the id of the job that has started, or 0. */
export async function start(backend: SkeinBackend, token: string = 'token'): Promise<string> {
  return (await backend.moveToActive(token))[1] as string
}

export function backendTest(
  name: string,
  run: (scene: MachineScene) => Promise<void>,
  servers: Parameters<typeof clusterTest>[2] = {},
): void {
  const play = async (scene: Scene): Promise<void> => {
    const clients: Client[] = []
    const machine = ({ aheadMs = 0, ...given }: MachineOptions = {}): Machine => {
      const { world, clock } = scene.simulation.process(`machine-${clients.length}`)
      clock.jumpWall(aheadMs)
      const client = connectClient({ ...world, warn() {} }, { endpoints: scene.cluster.endpoints, ...given })
      clients.push(client)
      const nowMs = (): number => Math.floor(world.clock.wallMs())
      const host = { applicationMs: nowMs, loadBullmq: requireBullmq, borrow: () => ({ client, release() {} }) }
      return {
        client,
        nowMs,
        open: (options = {}, queue = 'q', role = {}) =>
          openBackend(host, queue, { connection: { client }, ...options }, role),
        job: (opts = {}) => ({ name: 'job', data: '{}', opts, timestamp: nowMs() }) as JobJson,
      }
    }
    await run({ ...scene, machine })
    for (const client of clients) client.close()
  }
  clusterTest(name, play, servers)
}

export const idsUpTo = (count: number): string[] => Array.from({ length: count }, (_, i) => `child-${i}`)

/** The parent is in the queue `wholes`, and its children in `q`. */
export function flowOf(
  on: Machine,
  parent: string,
  children: readonly string[],
): Parameters<SkeinBackend['addFlow']>[0] {
  const entryOf = (jobId: string) => ({
    prefix: 'bull',
    queueName: jobId === parent ? 'wholes' : 'q',
    jobId,
    jobData: { ...on.job({ jobId }), ...(jobId !== parent && { parent: { queueKey: 'bull:wholes', id: parent } }) },
    parentKeyOpts: { addToWaitingChildren: jobId === parent },
  })
  return [parent, ...children].map(entryOf)
}
