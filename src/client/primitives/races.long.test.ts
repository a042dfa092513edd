/** Races of counters, rate limits, sessions and single keys: no update is lost, and no deleted key returns. */
import { promisify } from 'node:util'
import { codecs, sessionStore, type RateLimiter } from '../index.ts'
import { raceTest, type Side } from '../races.testkit.ts'

const keys = ({ client, name }: Side) => client.with({ codec: codecs.text, prefix: `${name}/` })
const putKey = async (side: Side): Promise<void> => void (await keys(side).put('k', 'old'))
const deleteKey = async (side: Side): Promise<boolean> => keys(side).delete('k')
const append =
  (letter: string) =>
  async (side: Side): Promise<void> =>
    void (await keys(side).update('k', (value = '') => value + letter))

raceTest('two updates of a key both apply', {
  call: append('a'),
  rival: append('b'),
  state: async (side) => (await keys(side).get('k'))?.value,
  outcomes: ['- | - | ab', '- | - | ba'],
})

raceTest('touch reports a key that is deleted', {
  given: putKey,
  call: async ({ client, name }) => client.touch(`${name}/k`, 60),
  rival: deleteKey,
  outcomes: ['false | true', 'true | true'],
})

raceTest('a put with keepTtl creates a key that is deleted', {
  given: putKey,
  call: async (side) => void (await keys(side).put('k', 'new', { keepTtl: true })),
  rival: deleteKey,
  state: async (side) => (await keys(side).get('k'))?.value,
  outcomes: ['- | true | -', '- | true | new'],
})

for (const [kind, initial] of [
  ['an existing', 1],
  ['a missing', 0],
] as const)
  raceTest(`only one compareAndSet of ${kind} counter succeeds`, {
    given: async ({ client, name }) => initial > 0 && client.counter(name).add(initial),
    call: async ({ client, name }) => client.counter(name).compareAndSet(initial, 2),
    rival: async ({ client, name }) => client.counter(name).compareAndSet(initial, 3),
    state: async ({ client, name }) => client.counter(name).get(),
    outcomes: ['false | true | 3', 'true | false | 2'],
  })

const HOURLY = { limit: 3, windowMs: 3_600_000 }

/** Two limits whose subjects have the same primary key. Each `take` resolves with the remaining calls. */
function limits({ client, name }: Side) {
  const bound = (limiter: RateLimiter, subject: string) => ({
    take: async () => (await limiter.take(subject)).remaining,
    reset: async () => limiter.reset(subject),
  })
  return {
    own: bound(client.rateLimiter(name, HOURLY), 'v1/ann'),
    colliding: bound(client.rateLimiter(`${name}/v1`, HOURLY), 'ann'),
  }
}

raceTest('a limit creates no fallback key once it has the primary one', {
  given: async (side) => limits(side).colliding.take(),
  call: async (side) => limits(side).own.take(),
  async rival(side) {
    await limits(side).colliding.reset()
    return limits(side).own.take()
  },
  outcomes: ['1 | 2', '2 | 1'],
})

raceTest('a limit does not recreate a fallback key that is reset', {
  async given(side) {
    const { own, colliding } = limits(side)
    await colliding.take()
    await own.take()
    await colliding.reset()
  },
  call: async (side) => limits(side).own.take(),
  async rival(side) {
    await limits(side).own.reset()
    return limits(side).own.take()
  },
  outcomes: ['1 | 2'],
})

raceTest('a limit does not return to the primary key once it has a fallback key again', {
  async given(rival, caller) {
    const { own } = limits(caller)
    await limits(rival).colliding.take()
    await own.take()
    await limits(rival).colliding.reset()
    await limits(rival).own.reset()
    return own
  },
  call: async (_, own) => own.take(),
  async rival(side) {
    const { own, colliding } = limits(side)
    await colliding.take()
    const remaining = await own.take()
    await colliding.reset()
    return remaining
  },
  outcomes: ['1 | 2', '2 | 1'],
})

raceTest('a reset spares the limit that takes over its key', {
  given: async (side) => limits(side).own.take(),
  call: async (side) => limits(side).own.reset(),
  async rival(side) {
    await limits(side).own.reset()
    return limits(side).colliding.take()
  },
  state: async ({ scene, name }) => limits({ client: scene.clients[1], name, scene }).colliding.take(),
  outcomes: ['- | 2 | 1'],
})

const sessions = ({ client, name }: Side) => sessionStore(Object, client, { prefix: `${name}/` })

raceTest('saving a session does not undo a logout', {
  async given(_, caller) {
    const [store, data] = [sessions(caller), {}]
    await promisify(store.set)('id', data)
    return async () => promisify(store.set)('id', data)
  },
  call: async (_, saveAgain) => saveAgain(),
  rival: async (side) => promisify(sessions(side).destroy)('id'),
  state: async (side) => promisify(sessions(side).length)(),
  outcomes: ['- | - | 0'],
})
