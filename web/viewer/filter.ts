/** Chooses the visible events: by topic, by process, and by words, all of which must occur. */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { EVENT, type Events } from './events.ts'
import { describe } from './describe.ts'

export type EventFilter = {
  readonly hiddenTopics: ReadonlySet<string>
  /** Shows only events that concern one of these processes. If the set is empty, all events are shown. */
  readonly lanes: ReadonlySet<number>
  readonly query: string
}

/** Returns the indices of the matching events, in their order. */
export function filterEvents(picture: Picture, events: Events, wanted: EventFilter): Uint32Array {
  const words = wanted.query.toLowerCase().split(/\s+/).filter(Boolean)
  const hidden = picture.topics.map((topic) => wanted.hiddenTopics.has(topic))
  const lanes = picture.lanes.map((_, lane) => wanted.lanes.size === 0 || wanted.lanes.has(lane))
  // Each text is searched only once, however many events have it.
  const inTexts = words.map((word) => picture.texts.map((text) => text.toLowerCase().includes(word)))
  const inLanes = words.map((word) => picture.lanes.map((lane) => lane.toLowerCase() === word))
  const { from, to, topic, text } = picture.messages

  const found = new Uint32Array(events.count)
  let count = 0
  for (let event = 0; event < events.count; event++) {
    const place = events.place[event] ?? 0
    if (events.kind[event] === EVENT.message) {
      const [sender, receiver, description] = [from[place] ?? 0, to[place] ?? 0, text[place] ?? 0]
      if (hidden[topic[place] ?? 0] === true || (lanes[sender] !== true && lanes[receiver] !== true)) continue
      const fits = words.every(
        (_, i) =>
          inTexts[i]?.[description] === true || inLanes[i]?.[sender] === true || inLanes[i]?.[receiver] === true,
      )
      if (!fits) continue
    } else {
      if (events.kind[event] === EVENT.operation && wanted.hiddenTopics.has('operation')) continue
      const described = describe(picture, events, event)
      const { lanes: on } = described
      if (on.length > 0 && !on.some((lane) => lanes[lane])) continue
      const all = `${described.text} ${on.map((lane) => picture.lanes[lane]).join(' ')}`.toLowerCase()
      if (!words.every((word) => all.includes(word))) continue
    }
    found[count++] = event
  }
  return found.subarray(0, count)
}
