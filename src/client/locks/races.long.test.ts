/** Races of locks, elections and barriers: a call changes only the keys that are still its own. */
import { raceTest, type Side } from '../races.testkit.ts'

const count = async ({ client, name }: Side, prefix = ''): Promise<number> =>
  (await client.range({ prefix: `${name}/${prefix}`, countOnly: true })).count
const evict = async ({ client, name }: Side, prefix = ''): Promise<number> =>
  (await client.deleteRange({ prefix: `${name}/${prefix}` })).deleted
const raise = async ({ client, name }: Side): Promise<boolean> => client.barrier(name).raise()
const doorOf = async (side: Side): Promise<string> => ((await count(side, 'ready')) > 0 ? 'open' : 'closed')

raceTest('only one of two clients raises a barrier', {
  call: raise,
  rival: raise,
  outcomes: ['false | true', 'true | false'],
})

raceTest('a leader whose key is deleted cannot proclaim', {
  given: async (_, { client, name }) => client.election(name).campaign('first'),
  call: async (_, leadership) => leadership.proclaim('second'),
  rival: async (side) => evict(side),
  state: async (side) => count(side),
  outcomes: ['- | 1 | 0', 'lease-lost | 1 | 0'],
})

raceTest('two calls with one lease get the same fencing token', {
  given: async ({ client }) => ({ lease: await client.grantLease(60), tokens: new Set<number>() }),
  call: async ({ client, name }, { lease, tokens }) => void tokens.add((await client.lock(name, { lease })).token),
  rival: async ({ client, name }, { lease, tokens }) => void tokens.add((await client.lock(name, { lease })).token),
  state: async (_, { tokens }) => tokens.size,
  outcomes: ['- | - | 1'],
})

raceTest('a release spares the next holder on the same lease', {
  async given({ client }, caller) {
    const lease = await client.grantLease(60)
    return { lease, lock: await caller.client.lock(caller.name, { lease }) }
  },
  call: async (_, { lock }) => lock.release(),
  async rival(side, { lease }) {
    await evict(side)
    await side.client.lock(side.name, { lease })
  },
  state: async (side) => count(side),
  outcomes: ['- | - | 1'],
})

raceTest('a failed tryLock spares an earlier waiter on the same lease', {
  async given({ client, name, scene }) {
    const [lease, holder] = [await client.grantLease(60), await client.lock(name)]
    const waiting = client.lock(name, { lease })
    await scene.simulation.sleep(100)
    return { lease, holder, waiting }
  },
  call: async ({ client, name }, { lease }) => client.tryLock(name, { lease }),
  rival: async () => undefined,
  async state(_, { holder, waiting }) {
    await holder.release()
    await waiting
    return 'acquired'
  },
  outcomes: ['- | - | acquired'],
})

raceTest('a party whose key is deleted does not open a double barrier', {
  call: async ({ client, name }) => void (await client.doubleBarrier(name, 1).enter({ timeoutMs: 500 })),
  rival: async (side) => [await doorOf(side), await evict(side, 'waiters/')].join(' '),
  outcomes: ['- | closed 0', '- | open 1', 'lease-lost | closed 1', 'timed-out | closed 1'],
})

raceTest('a late party does not close a double barrier with others inside', {
  async given(side) {
    const barrier = side.client.doubleBarrier(side.name, 3)
    const leases = await Promise.all([1, 2, 3].map(async () => side.client.grantLease(60)))
    await Promise.all(leases.map(async (lease) => barrier.enter({ lease })))
    for (const lease of leases.slice(1)) await lease.revoke()
  },
  call: async ({ client, name }) => void (await client.doubleBarrier(name, 3).enter({ timeoutMs: 500 })),
  rival: async () => undefined,
  state: doorOf,
  outcomes: ['- | - | open'],
})

// A party that has yet to see the open barrier would otherwise wait for ever.
for (const [place, index] of [
  ['first', 0],
  ['last', 1],
] as const)
  raceTest(`a double barrier stays open when only the party with the ${place} key leaves`, {
    async given({ client, name }) {
      const leases = await Promise.all([1, 2].map(async () => client.grantLease(60)))
      leases.sort((a, b) => (a.id.toString(16) < b.id.toString(16) ? -1 : 1))
      return Promise.all(leases.map(async (lease) => client.doubleBarrier(name, 2).enter({ lease })))
    },
    call: async (_, parties) => parties[index]?.leave({ timeoutMs: 200 }),
    rival: async () => undefined,
    state: doorOf,
    outcomes: ['timed-out | - | open'],
  })
