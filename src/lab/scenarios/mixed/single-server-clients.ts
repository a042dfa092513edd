/**
 * Clients that know one server each, as behind a sticky load balancer, so that failover hides nothing. The checks are
 * named:
 *
 * - `stale-refusal`: a server that lags rejects no valid call with a final error;
 * - `remembered`: cluster ids, leases, revisions and resume tokens from before an upgrade are valid after it.
 */
import { type Client, connectClient } from '../../../client/index.ts'
import { refuse, SkeinError } from '../../../platform/base/index.ts'
import type { SimServer } from '../../cluster.ts'
import { type OperatorStage, spaceOf } from './operator.ts'
import { eventually, hasCode, isTransient, unless } from './retry.ts'

const KEY = 'upgrade/remembered'
const QUEUE = 'upgrade-ledger'
const SHARDED = 'upgrade-shards'
const LEASE_SECONDS = 1_000_000
const TIMEOUT_MS = 3_000
/** Other operators may bring these about at any time. */
const UNRELATED = ['quota-exceeded', 'compacted', 'authentication-failed', 'member-removed'] as const

type Call = (client: Client) => Promise<unknown>

/** Makes a call through one server, and reports a final error as `problem`. */
async function callAt(
  operator: OperatorStage,
  { name, address }: SimServer,
  problem: string,
  call: Call,
): Promise<void> {
  const { simulation, cluster } = operator.stage
  const options = { ...cluster.access, endpoints: [address], timeoutMs: TIMEOUT_MS }
  const client = connectClient(simulation.process('model').world, options)
  try {
    await call(client)
    operator.count('single-server calls')
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    const { code, message } = error
    if (!isTransient(error) && !hasCode(error, ...UNRELATED))
      operator.report(`${problem} at ${name}: ${code}: ${message}`)
  } finally {
    client.close()
  }
}

async function callAtEach(
  operator: OperatorStage,
  check: string,
  calls: Readonly<Record<string, Call>>,
): Promise<void> {
  const servers = operator.stage.cluster.servers.filter(({ running }) => running !== undefined)
  await Promise.all(
    servers.flatMap((server) =>
      Object.entries(calls).map(async ([what, call]) => callAt(operator, server, `${check}: ${what}`, call)),
    ),
  )
}

/** Call it as soon as the upgrade is finished. */
export async function useNewFeatures(operator: OperatorStage): Promise<void> {
  const sharedOf = (client: Client): Client => spaceOf(client, operator.shared.name)
  await callAtEach(operator, 'stale-refusal', {
    // With an id, the push is one call, and needs no read that would fail first.
    'a grouped push': async (client) => sharedOf(client).queue(QUEUE).push(1, { group: 'account', id: 'entry' }),
    'a read of the history': async (client) => sharedOf(client).history({ prefix: KEY })[Symbol.asyncIterator]().next(),
    'the scaling status': async (client) => client.scaling.status(),
  })
}

/** Starts a watch on the sharded space, and resolves with its resume token. */
async function tokenOf(client: Client, after?: string): Promise<string> {
  const watch = client.space(SHARDED, { kind: 'sharded' }).watch({ prefix: '', ...(after !== undefined && { after }) })
  await watch.started
  const { token = '' } = watch
  watch.close()
  return token
}

async function createSharded({ client, insist }: OperatorStage): Promise<void> {
  await insist(async () => client.spaces.createSharded(SHARDED).catch(unless('space-exists')))
}

/** Collects what applications keep. The result checks it at every server. */
export async function remember(operator: OperatorStage): Promise<() => Promise<void>> {
  const { client, shared, insist } = operator
  const sharedOf = (root: Client): Client => spaceOf(root, shared.name)
  const headerOf = async (root: Client, revision = 0) => (await sharedOf(root).range({ key: KEY, revision })).header
  const before = await insist(async () => headerOf(client))
  const lease = await insist(async () =>
    sharedOf(client).grantLease(LEASE_SECONDS, { keepAlive: false }).catch(unless('quota-exceeded')),
  )
  const calls: Record<string, Call> = {
    'a revision': async (root) => headerOf(root, before?.revision),
    async 'the cluster id'(root) {
      if ((await headerOf(root))?.clusterId !== before?.clusterId) refuse('wrong-cluster', 'it has changed')
    },
  }
  if (lease !== undefined) calls['a lease'] = async (root) => sharedOf(root).put(KEY, '', { lease: lease.id })
  await createSharded(operator)
  const token = await insist(async () => tokenOf(client))
  calls['a resume token'] = async (root) => tokenOf(root, token)
  return async () => callAtEach(operator, 'remembered', calls)
}

/** Splits a shard while `lagging` is partitioned, and resumes a watch there whose token names the new shard. */
export async function resumeAfterSplit(
  operator: OperatorStage,
  lagging: SimServer,
  partition: () => void,
): Promise<void> {
  const { stage, client, insist, report } = operator
  await createSharded(operator)
  await callAt(operator, lagging, 'stale-refusal: a watch', tokenOf)
  partition()
  // A repeated request finds the split made or in progress, and one during a replica move has to wait.
  const split = async () =>
    client.spaces.split(SHARDED, 'm/').catch(unless('invalid-request')).catch(unless('config-change-refused'))
  let token = ''
  const namesBothShards = async (): Promise<boolean> => {
    await insist(split)
    token = await tokenOf(client)
    return token.split(',').length > 2
  }
  if (!(await eventually(stage, namesBothShards))) return report('terminates: the shard does not split')
  return callAt(operator, lagging, 'stale-refusal: a resumed watch', async (root) => tokenOf(root, token))
}
