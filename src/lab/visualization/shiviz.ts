/**
 * Writes a run as a log for ShiViz, with each fault, each message when it was sent, and each message when it arrived.
 * Every event has its time and a vector clock. The log begins with two empty lines, which mean that it uses ShiViz's
 * own format and holds one run.
 *
 * Source: https://bestchai.bitbucket.io/shiviz/
 */
import type { Picture } from './picture.ts'

/** Tie-break for simultaneous events: arrivals precede the sends they cause, and zero-latency arrivals come last. */
const ORDER = { fault: 0, arrives: 1, sent: 2, arrivesAtOnce: 3 } as const

type LaneEvent = {
  readonly atMs: number
  readonly order: number
  readonly lane: number
  readonly text: string
  /** The message's index in the run's message list, or undefined if the event is a fault. */
  readonly message: number | undefined
}

/** The time range of a run to export to ShiViz, in milliseconds from its start. The end is exclusive. */
export type Span = { readonly fromMs: number; readonly toMs: number }

/** Formats part of a run as a ShiViz log. */
export function* shivizLines(picture: Picture, span: Span): Generator<string, void> {
  const { lanes } = picture
  const clocks = lanes.map(() => new Map<number, number>())
  /** The sender's vector clock for each message in flight. */
  const carried = new Map<number, ReadonlyMap<number, number>>()
  yield ''
  yield ''
  for (const { atMs, lane, text, order, message } of momentsOf(picture)) {
    if (atMs < span.fromMs || atMs >= span.toMs) continue
    const clock = clocks[lane] as Map<number, number>
    const isArrival = order === ORDER.arrives || order === ORDER.arrivesAtOnce
    if (message !== undefined && isArrival) {
      for (const [other, count] of carried.get(message) ?? []) clock.set(other, Math.max(clock.get(other) ?? 0, count))
      carried.delete(message)
    }
    clock.set(lane, (clock.get(lane) ?? 0) + 1)
    if (message !== undefined && !isArrival) carried.set(message, new Map(clock))
    // The time comes first, because ShiViz truncates long lines.
    yield `${Number(atMs.toFixed(3))} ms ${text.replaceAll(/\s+/g, ' ')}`
    yield `${lanes[lane]} ${JSON.stringify(Object.fromEntries([...clock].map(([other, count]) => [lanes[other], count])))}`
  }
}

function momentsOf({ lanes, messages, texts, topics, faults }: Picture): readonly LaneEvent[] {
  const moments: LaneEvent[] = []
  for (const { text, fromMs, lanes: on } of faults)
    for (const lane of on)
      moments.push({ atMs: fromMs, order: ORDER.fault, lane, text: `fault: ${text}`, message: undefined })
  for (const [message, sentMs] of messages.sentMs.entries()) {
    const at = (column: readonly number[]): number => column[message] ?? 0
    const [from, to, arrivedMs] = [at(messages.from), at(messages.to), at(messages.arrivedMs)]
    const text = `${topics[at(messages.topic)]}: ${texts[at(messages.text)]}`
    moments.push({ atMs: sentMs, order: ORDER.sent, lane: from, text: `to ${lanes[to]}, ${text}`, message })
    if (arrivedMs < 0) continue
    const order = arrivedMs > sentMs ? ORDER.arrives : ORDER.arrivesAtOnce
    moments.push({ atMs: arrivedMs, order, lane: to, text: `from ${lanes[from]}, ${text}`, message })
  }
  return moments.sort((a, b) => a.atMs - b.atMs || a.order - b.order)
}
