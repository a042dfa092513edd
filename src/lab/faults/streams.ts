/**
 * Byte stream faults: truncation, bit flips and replays. Peer traffic is authenticated or checksummed, so members must
 * detect them. Client traffic without TLS is not, so only peer bytes are altered.
 */
import { detectPeer } from '../../replication/transport/index.ts'
import { detectChecksumPreamble } from '../../protocol/wire/index.ts'
import type { Tamper } from '../sim/link.ts'
import type { FaultParams, Target } from './fault.ts'
import { numberFrom, TARGET } from './param-validation.ts'
import { impairBetween, type KindOf, members, resolve, type FaultContext, withTarget, undoAll } from './kind.ts'

type Kinds = 'broken-frames' | 'changed-bytes' | 'replayed-bytes'

/** How many chunks per server pair are kept for replay. */
const MAX_REPLAY_CHUNKS = 16

export const STREAM_KINDS: { readonly [Kind in Kinds & keyof FaultParams]: KindOf<Kind> } = {
  'broken-frames': tampered((stage, { target, chance }) => {
    const everybody = [...stage.cluster.servers.map(({ name }) => name), ...stage.clients]
    return tamperLinks(stage, target, everybody, () => breaking(chance))
  }),
  'changed-bytes': tampered((stage, { target, chance }) => betweenMembers(stage, target, () => changing(chance))),
  'replayed-bytes': tampered((stage, { target, chance }) => betweenMembers(stage, target, () => replaying(chance))),
}

function tampered(begin: KindOf<Kinds>['inject']): KindOf<Kinds> {
  return {
    weight: 1,
    relativeDuration: 1,
    fields: { target: TARGET, chance: numberFrom(0, 1) },
    draw: (chance) => ({ target: chance.target(), chance: 0.01 + chance.fraction() ** 2 * 0.3 }),
    inject: begin,
  }
}

/** Tampers with the TCP streams between the target server and each process in `others`. */
function tamperLinks(
  stage: FaultContext,
  target: Target,
  others: readonly string[],
  create: () => Tamper,
): (() => void) | undefined {
  return withTarget(stage, target, ({ name }) =>
    undoAll(
      others.filter((other) => other !== name).map((other) => impairBetween(stage, name, other, { tamper: create() })),
    ),
  )
}

function betweenMembers(stage: FaultContext, target: Target, create: () => Tamper): (() => void) | undefined {
  const names = members(stage).map(({ name }) => name)
  const isMember = names.includes(resolve(stage, target)?.name ?? '')
  return isMember ? tamperLinks(stage, target, names, create) : undefined
}

/** Returns a stream fault that truncates a TCP chunk and resets the connection. */
function breaking(chance: number): Tamper {
  return (piece, _opening, draws) => {
    if (piece.length < 2 || draws(0) >= chance) return undefined
    return { pieces: [piece.subarray(0, 1 + Math.floor(draws(1) * (piece.length - 1)))], breaks: true }
  }
}

const isOfMembers = (opening: Uint8Array): boolean =>
  detectPeer(opening) === 'yes' || detectChecksumPreamble(opening) === 'yes'

/** Returns a stream fault that flips one bit in a TCP chunk of a peer connection. */
function changing(chance: number): Tamper {
  return (piece, opening, draws) => {
    if (piece.length === 0 || !isOfMembers(opening) || draws(0) >= chance) return undefined
    const changed = piece.slice()
    const at = Math.floor(draws(1) * piece.length)
    changed[at] = (piece[at] as number) ^ (1 << Math.floor(draws(2) * 8))
    return { pieces: [changed], breaks: false }
  }
}

/** Replays an earlier chunk before the next one, from any connection or direction between the two servers. */
function replaying(chance: number): Tamper {
  const remembered: Uint8Array[] = []
  return (piece, opening, draws) => {
    if (piece.length === 0 || !isOfMembers(opening)) return undefined
    const again = remembered[Math.floor(draws(1) * remembered.length)]
    remembered.push(piece)
    if (remembered.length > MAX_REPLAY_CHUNKS) remembered.shift()
    return again === undefined || draws(0) >= chance ? undefined : { pieces: [again, piece], breaks: false }
  }
}
