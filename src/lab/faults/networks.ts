/**
 * Faults on all of a server's links: latency, bandwidth limits, stalls and resets. Streams are ordered, so delays cause
 * head-of-line blocking.
 */
import type { SimServer } from '../cluster.ts'
import type { LinkEffect } from '../sim/link.ts'
import type { FaultParams } from './fault.ts'
import { integerFrom, numberFrom, TARGET } from './param-validation.ts'
import { impairBetween, type KindOf, resolve, type FaultContext, withTarget, undoAll } from './kind.ts'

type Kinds = 'slow-links' | 'slow-pair' | 'far-away' | 'narrow-links' | 'stall' | 'reset-connections' | 'reset-clients'

/** The largest added link latency, one hour. A longer delay would amount to a partition. */
const MAX_DELAY_MS = 3_600_000
/** The time that light takes from Earth to Mars when the two are nearest. */
const MARS_MS = 182_126
const LATE = { addedMs: numberFrom(0, MAX_DELAY_MS), tailMs: numberFrom(0, MAX_DELAY_MS) } as const

export const NETWORK_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  'slow-links': {
    weight: 1,
    relativeDuration: 3,
    fields: { target: TARGET, ...LATE },
    draw: (chance) => ({
      target: chance.target(),
      addedMs: chance.fraction() ** 2 * 60,
      tailMs: chance.fraction() ** 2 * 40,
    }),
    inject: (stage, { target, ...late }) => withTarget(stage, target, (one) => impairAll(stage, one, late)),
  },
  'slow-pair': {
    weight: 0.5,
    relativeDuration: Number.POSITIVE_INFINITY,
    fields: { one: TARGET, other: integerFrom(0, 99), ...LATE },
    draw: (chance) => ({
      one: chance.target(),
      other: chance.integer(chance.servers),
      addedMs: chance.fraction() * 100,
      tailMs: chance.fraction() ** 2 * 20,
    }),
    inject(stage, { one, other, ...late }) {
      const [a, b] = [resolve(stage, one), resolve(stage, other)]
      if (a === undefined || b === undefined || a === b) return undefined
      return impairBetween(stage, a.name, b.name, late)
    },
  },
  'far-away': {
    weight: 0,
    relativeDuration: Number.POSITIVE_INFINITY,
    fields: { target: TARGET, addedMs: numberFrom(0, MAX_DELAY_MS) },
    draw: (chance) => ({ target: chance.target(), addedMs: MARS_MS }),
    inject(stage, { target, addedMs }) {
      const server = resolve(stage, target)
      if (server === undefined) return undefined
      const servers = stage.cluster.servers.map(({ name }) => name)
      const there = [server.name, ...stage.clients.filter((_, place) => servers[place] === server.name)]
      const here = [...servers, ...stage.clients].filter((name) => !there.includes(name))
      return undoAll(there.flatMap((one) => here.map((other) => impairBetween(stage, one, other, { addedMs }))))
    },
  },
  'narrow-links': {
    weight: 1,
    relativeDuration: 2,
    fields: { target: TARGET, bytesPerMs: numberFrom(0.001, 1e9) },
    // Each link gets from 1 to 100 Mbit/s.
    draw: (chance) => ({ target: chance.target(), bytesPerMs: 125 / (0.01 + 0.99 * chance.fraction()) }),
    inject: (stage, { target, bytesPerMs }) =>
      withTarget(stage, target, (one) => impairAll(stage, one, { bytesPerMs })),
  },
  stall: {
    weight: 1,
    relativeDuration: 0.4,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject: (stage, { target }) => withTarget(stage, target, (one) => impairAll(stage, one, { blocked: true })),
  },
  'reset-connections': {
    weight: 1,
    relativeDuration: 0,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject: (stage, { target }) =>
      withTarget(stage, target, (one) => {
        for (const other of stage.cluster.servers)
          if (other !== one) stage.simulation.resetConnections(one.name, other.name)
      }),
  },
  'reset-clients': {
    weight: 1,
    relativeDuration: 0,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject: (stage, { target }) =>
      withTarget(stage, target, (one) => {
        for (const client of stage.clients) stage.simulation.resetConnections(client, one.name)
      }),
  },
}

/** Impairs all links between the server and others, in both directions. */
function impairAll(stage: FaultContext, server: SimServer, effect: LinkEffect): () => void {
  const others = [...stage.cluster.servers.map(({ name }) => name), ...stage.clients]
  return undoAll(
    others.flatMap((name) => (name === server.name ? [] : [impairBetween(stage, server.name, name, effect)])),
  )
}
