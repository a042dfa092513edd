/**
 * Authorization check for read-only and write-only users in every kind of space: a writer must learn no data and a
 * reader must change none, above all through calls that both read and write.
 */
import { codecs, type AvailableSpace, type Client, type ShardedSpace } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import type { OperationContext } from './scenario-template.ts'
import { createSpaceWithRetries } from './space-plan.ts'
import { callerAt, type CallOutcome, drawServer, outcomeOf, processOf, type AuthState, TEAM } from './auth-fixtures.ts'

type Access = 'read' | 'write'
type TriedCall<Space> = {
  readonly what: string
  readonly needs: readonly Access[]
  readonly call: (space: Space) => Promise<unknown>
}
type Kind = {
  readonly space: string
  readonly attempts: readonly TriedCall<Client>[]
}

const USERS: readonly Access[] = ['read', 'write']
const nameOf = (may: Access): string => `only-${may}`
const PASSWORD = 'of one right'
const KEY = 'narrow/a'
const BOTH: readonly Access[] = ['read', 'write']

const of = <Space>(
  open: (client: Client) => Space,
  attempts: readonly TriedCall<Space>[],
): readonly TriedCall<Client>[] =>
  attempts.map(({ what, needs, call }) => ({ what, needs, call: async (client) => call(open(client)) }))

const STRONG: readonly TriedCall<Client>[] = [
  { what: 'read a key', needs: ['read'], call: async (space) => space.get(KEY) },
  { what: 'watch a key', needs: ['read'], call: async (space) => space.watch({ key: KEY }).started },
  { what: 'write a key', needs: ['write'], call: async (space) => space.put(KEY, '1') },
  { what: 'delete keys', needs: ['write'], call: async (space) => space.deleteRange({ key: KEY }) },
  { what: 'delete and see', needs: BOTH, call: async (space) => space.deleteRange({ key: KEY, prevKv: true }) },
  {
    what: 'write if a key has a value',
    needs: BOTH,
    call: async (space) => {
      const keys = space.with({ codec: codecs.text })
      return space.txn().if(keys.when(KEY).value.equals('1')).do(keys.op.put(KEY, '2')).commit()
    },
  },
  {
    what: 'write and read at once',
    needs: BOTH,
    call: async (space) => {
      const { op } = space.with({ codec: codecs.text })
      return space.txn().do(op.put(KEY, '2'), op.get(KEY)).commit()
    },
  },
]

const SHARDED_CALLS: readonly TriedCall<ShardedSpace>[] = [
  { what: 'read a key', needs: ['read'], call: async (space) => space.get(KEY) },
  { what: 'read all keys', needs: ['read'], call: async (space) => space.scan().all() },
  { what: 'watch a key', needs: ['read'], call: async (space) => space.watch({ key: KEY }).started },
  { what: 'write a key', needs: ['write'], call: async (space) => space.put(KEY, '1') },
  { what: 'delete a key', needs: ['write'], call: async (space) => space.delete(KEY) },
  {
    what: 'write if a key has a value',
    needs: BOTH,
    call: async (space) => space.txn().if(space.when(KEY).value.equals('1')).do(space.op.put(KEY, '2')).commit(),
  },
]

const AVAILABLE: readonly TriedCall<AvailableSpace>[] = [
  { what: 'read a register', needs: ['read'], call: async (space) => space.register('a').get() },
  { what: 'read a set', needs: ['read'], call: async (space) => space.set('b').values() },
  { what: 'read a counter', needs: ['read'], call: async (space) => space.counter('c').get() },
  { what: 'write a register', needs: ['write'], call: async (space) => space.register('a').put('1') },
  { what: 'write a set', needs: ['write'], call: async (space) => space.set('b').add('1') },
  { what: 'count', needs: ['write'], call: async (space) => space.counter('c').add(1) },
  { what: 'delete a register', needs: ['write'], call: async (space) => space.register('a').delete() },
]

const CARTS = 'carts'
const PEOPLE = 'people'
const BILLING = 'billing'
const KINDS: readonly Kind[] = [
  { space: TEAM, attempts: of((client) => client.space(TEAM), STRONG) },
  { space: BILLING, attempts: of((client) => client.space(BILLING), STRONG) },
  { space: PEOPLE, attempts: of((client) => client.space(PEOPLE, { kind: 'sharded' }), SHARDED_CALLS) },
  { space: CARTS, attempts: of((client) => client.space(CARTS, { kind: 'available' }), AVAILABLE) },
]

/**
 * Creates the spaces and one user per permission. `TEAM` has its own users; the others use those of `default`.
 */
export async function createRestrictedUsers(client: Client, sleep: (ms: number) => Promise<void>): Promise<void> {
  await createSpaceWithRetries(client, CARTS, { kind: 'available', replicas: 2 }, sleep)
  await client.spaces.createSharded(PEOPLE, { replicas: 2 })
  await createSpaceWithRetries(client, BILLING, { replicas: 2 }, sleep)
  const team = client.space(TEAM)
  for (const may of USERS) {
    const name = nameOf(may)
    await client.users.add(name, PASSWORD)
    for (const space of [BILLING, CARTS, PEOPLE]) await client.spaces.allow(space, name, may)
    await team.users.add(name, PASSWORD)
    await team.users.roles.add(name)
    await team.users.roles.allow(name, may, { prefix: 'narrow/' })
    await team.users.grant(name, name)
  }
}

export async function callAsRestrictedUser(turn: OperationContext, rights: AuthState): Promise<void> {
  const may = USERS[turn.integer(1, USERS.length)] as Access
  const kind = KINDS[turn.integer(2, KINDS.length)] as Kind
  const attempt = kind.attempts[turn.integer(3, kind.attempts.length)] as TriedCall<Client>
  const token = await loginOf(turn.client, kind, may)
  const visit = { process: processOf(turn), server: drawServer(rights.stage, turn, 4), token, may }
  // A lagging server may not have applied a permission grant yet, so tolerate the rejection of an allowed call.
  await checkCall(rights, visit, kind, attempt, false)
}

/** After faults heal, tries every call as the read-only and the write-only user on each server. */
export async function checkRestrictedUsers(rights: AuthState, servers: readonly SimServer[]): Promise<void> {
  const root = callerAt(rights.stage, 'settle', servers[0] as SimServer, { certificate: 'root' })
  for (const kind of KINDS)
    for (const may of USERS) {
      const token = await loginOf(root, kind, may)
      for (const server of servers)
        for (const attempt of kind.attempts)
          await checkCall(rights, { process: 'settle', server, token, may }, kind, attempt, true)
    }
  root.close()
}

const loginOf = async (client: Client, { space }: Kind, may: Access): Promise<string> =>
  (space === TEAM ? client.space(TEAM) : client).users.login(nameOf(may), PASSWORD)

type BoundedUser = {
  readonly process: string
  readonly server: SimServer
  readonly token: string
  readonly may: Access
}

async function checkCall(
  { stage, problems, refused }: AuthState,
  { process, server, token, may }: BoundedUser,
  { space }: Kind,
  { what, needs, call }: TriedCall<Client>,
  mustKnow: boolean,
): Promise<CallOutcome> {
  const caller = callerAt(stage, process, server, { token })
  const outcome = await outcomeOf(call(caller))
  caller.close()
  if (outcome === 'refused') refused.narrow++
  const isAllowed = needs.every((need) => need === may)
  const who = `a user who may only ${may} the space ${space}`
  if (outcome === 'done' && !isAllowed) problems.push(`read-write-only: ${server.name} lets ${who} ${what}`)
  if (mustKnow && outcome !== 'done' && isAllowed)
    problems.push(`read-write-only: ${server.name} does not let ${who} ${what}`)
  return outcome
}
