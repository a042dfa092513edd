/** The soak's workloads in unsharded strong spaces. Their operations and checkers are the simulator's where those can be. */
import { type Client, codecs } from '../../../src/client/index.ts'
import type { FencedWrite, Hold, LineChange } from '../../../src/lab/checkers/index.ts'
import type { Stage } from '../../../src/lab/index.ts'
import { COUNTER } from '../../../src/lab/scenarios/counter.ts'
import { ELECTION } from '../../../src/lab/scenarios/election.ts'
import { checkRecord, createRecord } from '../../../src/lab/scenarios/history-recorder.ts'
import { checkLock } from '../../../src/lab/scenarios/lock.ts'
import { QUEUE } from '../../../src/lab/scenarios/queue.ts'
import { RATE_LIMIT } from '../../../src/lab/scenarios/rate-limit.ts'
import { useRegister } from '../../../src/lab/scenarios/register.ts'
import { text } from '../../../src/platform/base/index.ts'
import { setTimeout as pause } from 'node:timers/promises'
import { retry } from './cluster.ts'
import type { SoakWorkload, WindowContext } from './windows.ts'

export const STRONG_SPACE = 'orders'
const OPERATIONS_PER_REGISTER = 10
const LOCK_TTL_SECONDS = 3
const UNDO_KEYS = 20
/** Sorts after every character of the workloads' keys. */
const LAST = '~'

export const clearScopes = async ({ client, firstScope, scope }: WindowContext): Promise<unknown> =>
  client.deleteRange({ key: firstScope, rangeEnd: scope + LAST })

/** Serialises a checker's state, with its maps and sets. */
export const dump = (state: unknown): string =>
  JSON.stringify(state, (_, value: unknown) => (value instanceof Map || value instanceof Set ? [...value] : value))

/** A client whose views and named recipes are under `scope`, for workloads whose names are fixed. */
function scoped(client: Client, scope: string): Client {
  const prefixed = {
    with: (options: { readonly prefix?: string }) =>
      client.with({ codec: codecs.text, ...options, prefix: scope + (options.prefix ?? '') }),
    counter: (name: string) => client.counter(scope + name),
    election: (name: string) => client.election(scope + name),
    queue: (name: string) => client.queue(scope + name, codecs.text),
    rateLimiter: (...[name, options]: Parameters<Client['rateLimiter']>) =>
      client.rateLimiter(scope + String(name), options),
  }
  return Object.setPrototypeOf(prefixed, client) as Client
}

export const KEYS: SoakWorkload = {
  name: 'keys',
  clients: 3,
  pauseMs: 400,
  open(context) {
    const record = createRecord()
    return {
      async act(turn) {
        const view = turn.client.with({ codec: codecs.json<number>(), prefix: context.scope })
        await useRegister(turn, view, String(Math.floor(turn.number / OPERATIONS_PER_REGISTER)), record)
      },
      check: async () => checkRecord('linearizable', record, 'cas-register'),
      history: () => record.lines.join(''),
      clear: async () => clearScopes(context),
    }
  },
}

export const LOCKS: SoakWorkload = {
  name: 'locks',
  clients: 2,
  pauseMs: 1_500,
  async open(context) {
    const { client, scope } = context
    const [name, guarded, end] = [`${scope}lock`, `${scope}guarded`, `${scope}end`]
    const startRevision = (await client.range({ key: guarded })).header?.revision ?? 1
    const holds: Hold[] = []
    let line: LineChange[] = []
    let writes: FencedWrite[] = []
    return {
      async act({ client: own, id, fraction }) {
        const lock = await own.lock(name, { ttlSeconds: LOCK_TTL_SECONDS, timeoutMs: 10_000 })
        holds.push({ holder: id, token: lock.token })
        try {
          await pause(200 * fraction(0))
          const write = own.with({ codec: codecs.text }).op.put(guarded, String(lock.token))
          await own.txn().if(lock.held).do(write).commit()
        } finally {
          await lock.release()
        }
      },
      async check() {
        ;[line, writes] = [[], []]
        const lastRevision = (await client.put(end, '')).header?.revision ?? 0
        for await (const { revision, events } of client.watch({ prefix: scope, startRevision })) {
          for (const { type, kv } of events) {
            const key = text(kv.key)
            if (key === guarded) writes.push({ revision: kv.modRevision, token: Number(text(kv.value)) })
            else if (key !== end) line.push({ revision: kv.modRevision, key, isThere: type === 'put' })
          }
          if (revision >= lastRevision) break
        }
        return checkLock(holds, { line, writes })
      },
      history: () => dump({ holds, line, writes }),
      clear: async () => clearScopes(context),
    }
  },
}

export const ELECTIONS: SoakWorkload = {
  name: 'elections',
  clients: 2,
  pauseMs: 3_000,
  open(context) {
    const { scope, client } = context
    const state = ELECTION.begin()
    return {
      act: async (turn) => ELECTION.act({ ...turn, client: scoped(turn.client, scope) }, state),
      async check() {
        await ELECTION.settle(scoped(client, scope), state, pause, [])
        return ELECTION.check(state)
      },
      history: () => dump(state),
      clear: async () => clearScopes(context),
    }
  },
}

export const COUNTERS: SoakWorkload = {
  name: 'counters',
  clients: 2,
  pauseMs: 1_500,
  open(context) {
    const { scope } = context
    const client = context.client.space(STRONG_SPACE)
    const state = COUNTER.begin()
    return {
      act: async (turn) => COUNTER.act({ ...turn, client: scoped(turn.client.space(STRONG_SPACE), scope) }, state),
      async check() {
        await COUNTER.settle(scoped(client, scope), state, pause, [])
        return COUNTER.check(state)
      },
      history: () => dump(state),
      clear: async () => clearScopes({ ...context, client }),
    }
  },
}

export const QUEUES: SoakWorkload = {
  name: 'queues',
  clients: 2,
  pauseMs: 1_000,
  open(context) {
    const { soak, index, scope, client } = context
    // The seed selects the kind of queue.
    const state = QUEUE.begin({ seed: soak.seed + index } as Stage)
    return {
      act: async (turn) => QUEUE.act({ ...turn, client: scoped(turn.client, scope) }, state),
      async check() {
        await QUEUE.settle(scoped(client, scope), state, pause, [])
        return QUEUE.check(state)
      },
      history: () => dump(state),
      clear: async () => clearScopes(context),
    }
  },
}

export const RATE_LIMITS: SoakWorkload = {
  name: 'rate-limits',
  clients: 2,
  pauseMs: 1_000,
  open(context) {
    const { scope, client } = context
    const state = RATE_LIMIT.begin()
    return {
      act: async (turn) => RATE_LIMIT.act({ ...turn, client: scoped(turn.client, scope) }, state),
      async check() {
        await RATE_LIMIT.settle(scoped(client, scope), state, pause, []).catch((error: unknown) => {
          // The call that failed may have been admitted.
          state.maybe++
          throw error
        })
        return RATE_LIMIT.check(state)
      },
      history: () => dump(state),
      clear: async () => clearScopes(context),
    }
  },
}

/** Clients overwrite, add and delete keys for a window. An undo must then bring back exactly those of its start. */
export const UNDOS: SoakWorkload = {
  name: 'undos',
  clients: 1,
  pauseMs: 2_000,
  async open(context) {
    const { client, scope } = context
    const prefix = `${scope}data/`
    // The writes are conditional on this key, so that a delayed one cannot arrive after the undo.
    const fence = `${scope}fence`
    const view = client.with({ codec: codecs.text })
    const expected = Array.from({ length: UNDO_KEYS }, (_, i) => `${prefix}${10 + i}`)
    const fill = [fence, ...expected].map((key) => view.op.put(key, key))
    await view
      .txn()
      .if(view.when(fence).missing())
      .do(...fill)
      .commit()
    const revision = (await view.get(fence))?.modRevision ?? 0
    let found: readonly string[] = []
    return {
      async act({ client: own, id, fraction, integer }) {
        const texts = own.with({ codec: codecs.text })
        const key = `${prefix}${10 + integer(0, 2 * UNDO_KEYS)}`
        const change = fraction(1) < 0.3 ? texts.op.delete(key) : texts.op.put(key, id)
        await own.txn().if(texts.when(fence).value.equals(fence)).do(change).commit()
      },
      async check() {
        await view.put(fence, 'closed')
        // A delayed write of an earlier attempt is a conflict, after which the key is already right.
        const { failed } = await retry(async () => client.undo({ prefix, revision }))
        found = (await view.scan({ prefix }).all()).map(({ key, value }) => (key === value ? key : `${key}=${value}`))
        return found.join() === expected.join()
          ? []
          : [`undo: it left ${found.join()}, and failed for ${failed.length} keys`]
      },
      history: () => dump({ revision, found }),
      clear: async () => clearScopes(context),
    }
  },
}
