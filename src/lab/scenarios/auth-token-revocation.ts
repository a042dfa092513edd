/**
 * Auth token revocation check: logs in, then changes or deletes the user. Once that is acknowledged, every server must
 * reject the token, and its open watches must deliver no new events.
 */
import { text } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { OperationContext } from './scenario-template.ts'
import type { AuthState, CallerCredentials } from './auth-fixtures.ts'
import { callerAt, drawServer, KEEPER, KEPT, outcomeOf, processOf, TEAM } from './auth-fixtures.ts'

const PASSWORD = 'first'
/** How long to monitor a watch after its user lost read access. */
const LISTEN_MS = 300

type Revocation = { readonly what: string; readonly end: (users: Client['users'], name: string) => Promise<void> }

const REVOCATIONS: readonly Revocation[] = [
  { what: 'has another password', end: async (users, name) => users.changePassword(name, 'second') },
  { what: 'was deleted', end: async (users, name) => users.delete(name) },
  {
    what: 'was deleted and recreated',
    async end(users, name) {
      await users.delete(name)
      await users.add(name, PASSWORD)
      await users.grant(name, KEEPER)
    },
  },
  { what: 'has lost its role', end: async (users, name) => users.revoke(name, KEEPER) },
]

export async function useRevokedToken(turn: OperationContext, { stage, problems, refused }: AuthState): Promise<void> {
  const { client, id, fraction, sleep } = turn
  const space = fraction(1) < 0.6 ? TEAM : undefined
  const root = space === undefined ? client : client.space(space)
  const name = `user-${id}`
  const key = `${KEPT}${id}`
  await root.users.add(name, PASSWORD)
  await root.users.grant(name, KEEPER)
  const token = await root.users.login(name, PASSWORD)
  const shown: CallerCredentials = { token, ...(space && { space }) }
  const [first, second] = [drawServer(stage, turn, 2), drawServer(stage, turn, 3)]
  const [before, after] = [first, second].map((server) => callerAt(stage, processOf(turn), server, shown)) as [
    Client,
    Client,
  ]
  await outcomeOf(before.put(key, 'mine'))
  const watched = fraction(4) < 0.4 ? listen(before, key) : undefined
  await watched?.started

  const { what, end } = REVOCATIONS[turn.integer(5, REVOCATIONS.length)] as Revocation
  await end(root.users, name)

  const report = (done: string): void => void problems.push(`token-revocation: the user ${name} ${what}, and ${done}`)
  const where = space === undefined ? '' : ` in the space ${space}`
  const attempts = [
    { did: 'write', server: first, call: async () => before.put(key, 'stolen') },
    { did: 'read', server: second, call: async () => after.get(key) },
    { did: 'write', server: second, call: async () => after.put(key, 'stolen') },
    { did: 'read', server: first, call: async () => before.get(key) },
  ]
  for (const { did, server, call } of attempts) {
    const outcome = await outcomeOf(call())
    if (outcome === 'refused') refused.login++
    if (outcome === 'done') report(`its earlier token can still ${did}${where} through ${server.name}`)
  }
  if (watched !== undefined) {
    await root.put(key, 'secret')
    await sleep(LISTEN_MS)
    if (watched.values.includes('secret')) report(`a watch with its earlier token still receives events${where}`)
  }
  before.close()
  after.close()
}

/** Collects a key's values until the watch closes. `started` also resolves if the watch is rejected. */
function listen(client: Client, key: string): { readonly started: Promise<unknown>; readonly values: string[] } {
  const watch = client.watch({ key })
  const values: string[] = []
  const collect = async (): Promise<void> => {
    for await (const { events } of watch) for (const { kv } of events) values.push(text(kv.value))
  }
  void outcomeOf(collect())
  return { started: outcomeOf(watch.started), values }
}
