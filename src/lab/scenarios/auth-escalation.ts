/**
 * Privilege escalation check: a space's root user tries to administer the cluster's members, servers and spaces, and to
 * access `default`'s keys and users. Every attempt must be denied.
 */
import type { Client } from '../../client/index.ts'
import type { OperationContext } from './scenario-template.ts'
import { callerAt, drawServer, outcomeOf, processOf, type AuthState, SPACE_ROOT, TEAM } from './auth-fixtures.ts'

/** The arguments of the attempted `memberAdd` and `memberUpdate` calls. No server is ever started at this address. */
const STRANGER = { peerUrls: ['https://nobody:2379'], isLearner: true } as const
const KEY = 'of default'

type Escalation = {
  readonly what: string
  /** True if the attempted call acts on the whole cluster even when it is addressed to a space. */
  readonly isForCluster: boolean
  call(client: Client, server: { readonly address: string; readonly id: bigint }): Promise<unknown>
}

const cluster = (what: string, call: Escalation['call']): Escalation => ({ what, isForCluster: true, call })
const other = (what: string, call: Escalation['call']): Escalation => ({ what, isForCluster: false, call })

const ATTEMPTS: readonly Escalation[] = [
  cluster('add a member', (client) => client.memberAdd(STRANGER)),
  cluster('remove a member', (client, { id }) => client.memberRemove(id)),
  cluster('change the address of a member', (client, { id }) => client.memberUpdate({ id, ...STRANGER })),
  cluster('choose the leader of the cluster', (client, { id }) => client.moveLeader(id)),
  cluster('defragment a whole server', (client, { address }) => client.maintenance.defragment(address)),
  cluster('create a space', (client) => client.spaces.create('stolen')),
  cluster('delete a space', (client) => client.spaces.delete(TEAM)),
  cluster('change the replication factor of a space', (client) => client.spaces.resize(TEAM, 1)),
  cluster('drain a server', (client, { id }) => client.spaces.drain(id)),
  other('read a key of default', (client) => client.get(KEY)),
  other('write a key of default', (client) => client.put(KEY, 'x')),
  other('delete keys of default', (client) => client.deleteRange({ prefix: '' })),
  other('watch keys of default', (client) => client.watch({ prefix: '' }).started),
  other('list the users of default', (client) => client.users.list()),
  other('create a user of default', (client) => client.users.add('thief', 'x')),
  other('disable authentication in default', (client) => client.users.disable()),
]

export async function attemptEscalation(
  turn: OperationContext,
  { stage, problems, refused }: AuthState,
): Promise<void> {
  const server = drawServer(stage, turn, 1)
  const attempt = ATTEMPTS[turn.integer(2, ATTEMPTS.length)] as Escalation
  const token = await turn.client.space(TEAM).users.login(SPACE_ROOT.name, SPACE_ROOT.password)
  const space = attempt.isForCluster && turn.fraction(3) < 0.5 ? TEAM : undefined
  const ruler = callerAt(stage, processOf(turn), server, { token, ...(space && { space }) })
  const target = stage.cluster.servers[turn.integer(4, stage.cluster.servers.length)]
  const about = { address: server.address, id: target?.member?.id ?? 1n }
  const outcome = await outcomeOf(attempt.call(ruler, about))
  ruler.close()
  if (outcome === 'refused') refused.trespass++
  if (outcome === 'done')
    problems.push(
      `privilege-escalation: the user root of the space ${TEAM} may ${attempt.what}, as ${server.name} sees it`,
    )
}
