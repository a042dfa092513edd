/** Describes events in words: for the list, the details and the search. */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { EVENT, type Events, ROLE_STRIDE } from './events.ts'

export type Described = {
  /** The processes that the event concerns. For a message, the sender comes first. */
  readonly lanes: readonly number[]
  readonly text: string
  /** The name of the event's colour: a topic, a role, `fault`, `operation` or `problem`. */
  readonly tone: string
}

const ROLE_WORDS: Readonly<Record<string, string>> = {
  follower: 'follows',
  preCandidate: 'asks whether it would be elected',
  candidate: 'stands for election',
  leader: 'leads',
  down: 'is down',
}

export function describe(picture: Picture, events: Events, event: number): Described {
  const place = events.place[event] ?? 0
  const kind = events.kind[event]
  if (kind === EVENT.message) {
    const { from, to, topic, text } = picture.messages
    return {
      lanes: [from[place] ?? 0, to[place] ?? 0],
      text: picture.texts[text[place] ?? 0] ?? '',
      tone: picture.topics[topic[place] ?? 0] ?? 'other',
    }
  }
  if (kind === EVENT.role) {
    const server = Math.floor(place / ROLE_STRIDE)
    const state = place % ROLE_STRIDE
    const role = picture.roles[picture.states[server]?.role[state] ?? 0] ?? ''
    const term = picture.states[server]?.term[state] ?? 0
    return {
      lanes: [server],
      text: `${ROLE_WORDS[role] ?? role}${role === 'down' ? '' : `, term ${term}`}`,
      tone: role,
    }
  }
  if (kind === EVENT.fault) {
    const fault = picture.faults[place]
    const lasts = (fault?.toMs ?? 0) - (fault?.fromMs ?? 0)
    const text = `${fault?.text ?? ''}${lasts > 0 ? `, for ${duration(lasts)}` : ''}`
    return { lanes: fault?.lanes ?? [], text, tone: 'fault' }
  }
  if (kind === EVENT.operation) {
    const operation = picture.operations[place]
    return { lanes: [operation?.lane ?? 0], text: operation?.text ?? '', tone: 'operation' }
  }
  return { lanes: [], text: picture.problems[place]?.text ?? '', tone: 'problem' }
}

/** Writes a time, such as `1 234.567 ms`. */
export function formatTime(ms: number): string {
  const [whole = '', part] = ms.toFixed(3).split('.')
  return `${whole.replace(/\B(?=(?:\d{3})+$)/g, '\u2009')}.${part} ms`
}

export function duration(ms: number): string {
  if (ms >= 1_000) return `${(ms / 1_000).toFixed(ms >= 10_000 ? 0 : 1)} s`
  return ms >= 10 ? `${ms.toFixed(0)} ms` : `${ms.toFixed(ms >= 1 ? 1 : 2)} ms`
}
