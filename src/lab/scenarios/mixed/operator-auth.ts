/** `skein auth enable` under load, then changes of roles. The workloads' clients must log in by themselves. */
import { type Client, type ClientOptions, connectClient } from '../../../client/index.ts'
import { type MixedOperator, type OperatorStage, spaceOf } from './operator.ts'
import { hasCode } from './retry.ts'
import { APPLICATION_USER, enableAuth, unlessDone } from './users.ts'

const GUEST = { username: 'guest', password: 'of the guest' } as const
const GUEST_PREFIX = 'guests/'

export const AUTH: MixedOperator = {
  name: 'auth',
  rounds: 2,
  needsPasswords: true,
  cannotOverlap: { objects: 'enabling authentication invalidates the access keys that the workload signs with' },
  start: (operator) => ({ act: async (round) => (round === 1 ? enable(operator) : changeRoles(operator)) }),
}

/** Whether the servers accept a write with these credentials. */
async function mayWrite({ stage, shared, insist }: OperatorStage, user: Pick<ClientOptions, 'auth'>): Promise<boolean> {
  const client = connectClient(stage.simulation.process('model').world, { ...user, endpoints: stage.cluster.endpoints })
  try {
    await insist(async () => spaceOf(client, shared.name).deleteRange({ key: `${GUEST_PREFIX}key` }))
    return true
  } catch (error) {
    if (!hasCode(error, 'permission-denied', 'authentication-failed')) throw error
    return false
  } finally {
    client.close()
  }
}

async function enable(operator: OperatorStage): Promise<void> {
  const { shared, perform } = operator
  await perform({
    title: 'auth enable',
    steps: 8,
    async run({ client }) {
      for (const name of new Set([shared.name, 'default'])) await enableAuth(spaceOf(client, name))
    },
    checkDone: async () => ((await mayWrite(operator, {})) ? ['a client without a user may still write'] : []),
    checkUnharmed: async () =>
      (await operator.insist(async () => spaceOf(operator.client, shared.name).users.status())).enabled &&
      !(await mayWrite(operator, { auth: APPLICATION_USER }))
        ? ['the application is locked out']
        : [],
  })
}

async function changeRoles(operator: OperatorStage): Promise<void> {
  const { client, shared, insist, perform } = operator
  const { username, password } = GUEST
  const usersOf = (root: Client): Client['users'] => spaceOf(root, shared.name).users
  if (!(await insist(async () => usersOf(client).status())).enabled) return
  const granted = await perform({
    title: `user add ${username} && skein user grant ${username} ${username}`,
    steps: 5,
    async run(process) {
      const users = usersOf(process.client)
      await unlessDone(users.roles.add(username))
      await users.roles.allow(username, 'readwrite', { prefix: GUEST_PREFIX })
      await unlessDone(users.add(username, password))
      await users.grant(username, username)
      // A change of the application's own roles, which takes nothing from it.
      await users.grant(APPLICATION_USER.username, username)
    },
    checkDone: async () => ((await mayWrite(operator, { auth: GUEST })) ? [] : ['the user may not write']),
  })
  await perform({
    title: `user revoke ${username} ${username}`,
    steps: 1,
    run: async (process) => unlessDone(usersOf(process.client).revoke(username, username)),
    // The request of an interrupted grant may arrive after the revocation.
    checkDone: async () =>
      !granted.wasInterrupted && (await mayWrite(operator, { auth: GUEST })) ? ['the user may still write'] : [],
  })
}
