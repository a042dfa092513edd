/**
 * Faults of misbehaving clients, which must not affect other clients. A replayed session sequence number must get the
 * original response, and reusing one for another request must not disturb the session's owner.
 */
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import { type Command, decodeCommand } from '../../protocol/wire/index.ts'
import { PUT_REQUEST, TXN_REQUEST } from '../../protocol/etcd/index.ts'
import { STRANGER } from '../cluster.ts'
import type { Draws } from '../sim/keyed-random.ts'
import type { Simulation } from '../sim/simulation.ts'
import type { FaultParams } from './fault.ts'
import { either, integerFrom, numberFrom, oneOf, TARGET } from './param-validation.ts'
import { impairBetween, type KindOf, members, repeat, resolve, type FaultContext, undoAll } from './kind.ts'

type Kinds = 'cut-client' | 'slow-reader' | 'repeated-requests' | 'stolen-sessions' | 'nonsense'

/** Client indexes are drawn below this, and wrap around if there are fewer clients. */
const MAX_CLIENTS = 8
const EVERY_MS = numberFrom(1, 3_600_000)
/**
 * Written only by the `stolen-sessions` fault. The key is in the range that clients watch, because watchers must
 * receive every revision.
 */
const THIEFS_KEY = 'k-thief'

export const CLIENT_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  'cut-client': {
    weight: 0.7,
    relativeDuration: 1.5,
    fields: { client: either(integerFrom(0, 99), oneOf('holder')), otherwise: integerFrom(0, 99) },
    draw: (chance) => ({ client: chance.integer(MAX_CLIENTS), otherwise: 0 }),
    inject(stage, { client, otherwise }) {
      const { cluster, clients, holder } = stage
      const name = client === 'holder' ? (holder?.() ?? clients[otherwise]) : clients[client % clients.length]
      if (name === undefined) return undefined
      return undoAll(cluster.servers.map((server) => impairBetween(stage, name, server.name, { blocked: true })))
    },
  },
  'slow-reader': {
    weight: 0.7,
    relativeDuration: 2,
    fields: { client: integerFrom(0, 99), everyMs: EVERY_MS },
    draw: (chance) => ({ client: chance.integer(MAX_CLIENTS), everyMs: 5 + chance.fraction() ** 2 * 1_500 }),
    inject({ simulation, clients }, { client, everyMs }) {
      const name = clients[client % clients.length]
      if (name === undefined) return undefined
      let readAgain = simulation.stopReading(name)
      const stop = repeat(simulation, everyMs, () => {
        readAgain()
        readAgain = simulation.stopReading(name)
      })
      return () => {
        stop()
        readAgain()
      }
    },
  },
  'repeated-requests': {
    weight: 0.7,
    relativeDuration: 2,
    fields: { everyMs: EVERY_MS },
    draw: (chance) => ({ everyMs: 2 + chance.fraction() ** 2 * 300 }),
    inject: (stage, { everyMs }) =>
      withSessions(stage, everyMs, async (client, { kind, body }) => {
        if (kind === 'put') {
          const put = PUT_REQUEST.decode(body)
          if (put.ok) await client.put(put.value.key, put.value.value, put.value)
        } else {
          const txn = TXN_REQUEST.decode(body)
          if (txn.ok) await client.txn(txn.value)
        }
      }),
  },
  'stolen-sessions': {
    weight: 0.7,
    relativeDuration: 2,
    fields: { everyMs: EVERY_MS, ahead: integerFrom(0, 1e9) },
    draw: (chance) => ({ everyMs: 2 + chance.fraction() ** 2 * 300, ahead: chance.one([0, 1, 1, 2, 1_000]) }),
    inject: (stage, { everyMs, ahead }) =>
      withSessions(stage, everyMs, async (client) => void (await client.put(THIEFS_KEY, utf8('mine'))), ahead),
  },
  nonsense: {
    weight: 0.5,
    relativeDuration: 2,
    fields: { target: TARGET, everyMs: EVERY_MS },
    draw: (chance) => ({ target: chance.target(), everyMs: 2 + chance.fraction() ** 2 * 300 }),
    inject(stage, { target, everyMs }) {
      const { simulation } = stage
      const server = resolve(stage, target)
      if (server?.messages === undefined) return undefined
      const draws = simulation.draws('nonsense', `${server.name} ${simulation.nowMs}`)
      let item = 0
      return repeat(simulation, everyMs, () => sendGarbage(simulation, server.address, draws, (item += 4)))
    },
  },
}

/** The prefaces of the peer protocol, HTTP/2 and HTTP/1, and an empty one. */
const PREFACES = ['\0skein\r\n', 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'GET /', ''] as const
const MAX_GARBAGE_BYTES = 2_000

/** Sends a server a valid protocol preface followed by random bytes, then closes the connection or leaves it open. */
function sendGarbage(simulation: Simulation, address: string, draws: Draws, item: number): void {
  const { world } = simulation.process(STRANGER)
  const opening = utf8(PREFACES[draws.integer(item, PREFACES.length)] as string)
  const rest = world.random.bytes(draws.integer(item + 1, MAX_GARBAGE_BYTES))
  world.network.dial(address, { timeoutMs: 1_000 }, (dialled) => {
    if (!dialled.ok) return undefined
    dialled.value.write(opening)
    dialled.value.write(rest)
    if (draws.fraction(item + 2) < 0.5) dialled.value.close()
    return { onData() {}, onDrain() {}, onClose() {} }
  })
}

/**
 * Every `everyMs`, calls `act` with the latest replicated put or transaction, and a client that reuses its session and
 * its sequence number plus `ahead`.
 */
function withSessions(
  stage: FaultContext,
  everyMs: number,
  act: (client: ReturnType<typeof connectClient>, command: Command) => Promise<void>,
  ahead = 0,
): (() => void) | undefined {
  const { simulation } = stage
  const servers = members(stage)
  // A single server has no replication traffic to observe.
  if (servers.length === 0) return undefined
  let newest: Command | undefined
  const listening = servers.map(({ messages }) =>
    messages.impair({
      listener(received) {
        for (const { type, data } of received.type === 'append' ? received.entries : []) {
          const command = type === 'normal' ? decodeCommand(data) : undefined
          if (command?.ok !== true || command.value.session === undefined) continue
          if (command.value.kind === 'put' || command.value.kind === 'txn') newest = command.value
        }
        return undefined
      },
    }),
  )
  const { world } = simulation.process('thief')
  const once = async (command: Command): Promise<void> => {
    const { id = new Uint8Array(0), sequence = 0 } = command.session ?? {}
    const client = connectClient(world, {
      endpoints: servers.map(({ address }) => address),
      timeoutMs: 1_000,
      resendWrites: false,
      metadata: { 'skein-session': text(id), 'skein-seq': String(sequence + ahead) },
    })
    try {
      await act(client, command)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
    client.close()
  }
  const stop = repeat(simulation, everyMs, () => {
    if (newest !== undefined) void once(newest)
  })
  return undoAll([stop, ...listening])
}
