/**
 * Authentication check: clients with a certificate, an auth token or neither call a server that may forward the call.
 * The executing server must see the same identity and grant exactly its permissions.
 */
import type { Client } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import type { OperationContext } from './scenario-template.ts'
import type { CallOutcome, AuthState } from './auth-fixtures.ts'
import { callerAt, drawServer, KEEPER, KEPT, outcomeOf, processOf, TEAM } from './auth-fixtures.ts'

const ANN = 'ann'
const BOB = { name: 'bob', password: 'of bob' } as const
const OTHER = 'other/'

type CallingUser = {
  readonly who: string
  readonly certificate?: string
  readonly hasLogin?: boolean
  /** Whether the user has the role `keeper`. */
  readonly isKeeper: boolean
}

const PEOPLE: readonly CallingUser[] = [
  { who: 'ann, by her certificate', certificate: ANN, isKeeper: true },
  { who: 'bob, by his auth token', hasLogin: true, isKeeper: true },
  { who: 'bob, who has logged in on the machine of root', certificate: 'root', hasLogin: true, isKeeper: true },
  { who: 'a client whose certificate has no name', isKeeper: false },
  { who: 'a client whose certificate names no user', certificate: 'eve', isKeeper: false },
]

/** Creates the users ann and bob, with read-write permission on the prefix `KEPT`. */
export async function openKeepers({ users }: Client): Promise<void> {
  await users.roles.add(KEEPER)
  await users.roles.allow(KEEPER, 'readwrite', { prefix: KEPT })
  await users.add(ANN)
  await users.add(BOB.name, BOB.password)
  for (const name of [ANN, BOB.name]) await users.grant(name, KEEPER)
}

type CheckedCall = {
  readonly what: string
  readonly isKept: boolean
  readonly call: (client: Client) => Promise<unknown>
}

const CALLS: readonly CheckedCall[] = [
  { what: 'write its keys', isKept: true, call: async (client) => client.put(`${KEPT}a`, '1') },
  { what: 'read its keys', isKept: true, call: async (client) => client.get(`${KEPT}a`) },
  { what: 'watch its keys', isKept: true, call: async (client) => client.watch({ key: `${KEPT}a` }).started },
  { what: 'write other keys', isKept: false, call: async (client) => client.put(`${OTHER}a`, '1') },
  { what: 'read other keys', isKept: false, call: async (client) => client.get(`${OTHER}a`) },
  { what: 'watch other keys', isKept: false, call: async (client) => client.watch({ key: `${OTHER}a` }).started },
  { what: 'list the users', isKept: false, call: async (client) => client.users.list() },
]

export async function callAsRandomUser(turn: OperationContext, rights: AuthState): Promise<void> {
  const person = PEOPLE[turn.integer(1, PEOPLE.length)] as CallingUser
  const checkedCall = CALLS[turn.integer(2, CALLS.length)] as CheckedCall
  const token = await loginOf(turn.client, person)
  await checkCall(
    rights,
    { process: processOf(turn), server: drawServer(rights.stage, turn, 3), person, token },
    checkedCall,
  )
}

/** Tries every call as every user on each server after healing. Each must get a definite outcome. */
export async function checkCallers(rights: AuthState, servers: readonly SimServer[]): Promise<void> {
  const { stage, problems } = rights
  const root = callerAt(stage, 'settle', servers[0] as SimServer, { certificate: 'root' })
  for (const person of PEOPLE) {
    const token = await loginOf(root, person)
    for (const server of servers)
      for (const checkedCall of CALLS)
        if ((await checkCall(rights, { process: 'settle', server, person, token }, checkedCall)) === 'open')
          problems.push(`caller-identity: ${server.name} does not say whether ${person.who} may ${checkedCall.what}`)
  }
  root.close()
}

const loginOf = async (client: Client, { hasLogin }: CallingUser): Promise<string | undefined> =>
  hasLogin === true ? client.space(TEAM).users.login(BOB.name, BOB.password) : undefined

type CallerVisit = {
  readonly process: string
  readonly server: SimServer
  readonly person: CallingUser
  readonly token: string | undefined
}

async function checkCall(
  { stage, problems, refused }: AuthState,
  { process, server, person, token }: CallerVisit,
  { what, isKept, call }: CheckedCall,
): Promise<CallOutcome> {
  const { who, certificate, isKeeper } = person
  const shown = {
    space: TEAM,
    ...(certificate !== undefined && { certificate }),
    ...(token !== undefined && { token }),
  }
  const client = callerAt(stage, process, server, shown)
  const outcome = await outcomeOf(call(client))
  client.close()
  if (outcome === 'refused') refused.caller++
  const isAllowed = isKept && isKeeper
  if (outcome === 'refused' && isAllowed) problems.push(`caller-identity: ${server.name} does not let ${who}, ${what}`)
  if (outcome === 'done' && !isAllowed) problems.push(`caller-identity: ${server.name} lets ${who}, ${what}`)
  return outcome
}
