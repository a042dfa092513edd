/** Serializes events in each history format, rejecting what the format cannot express. */
import { type Edn, nameOf, printEdn } from './edn.ts'
import type { Event, Format } from './events.ts'
import { createJsonWriter } from './json-writer.ts'
import { HistoryParseError } from './parse-error.ts'

/** Serializes a history event as one line. Throws `HistoryParseError` if the format cannot express it. */
export type WriteEvent = (event: Event) => string

/**
 * Returns a serializer for the events of one history file. It remembers the numbers it assigned to client processes.
 */
export function writerOf(format: Format): WriteEvent {
  return WRITERS[format]()
}

const WRITERS: { readonly [Name in Format]: () => WriteEvent } = {
  edn() {
    const numberOf = createNumbers()
    return (event) => {
      const key = event.key === undefined ? '' : `, :key ${printEdn(event.key)}`
      const head = `:process ${numberOf(event)}, :type :${event.type}, :f ${keyword(event)}`
      const time = event.timeMs === undefined ? '' : `, :time ${Math.round(event.timeMs * 1e6)}`
      return `{${head}${key}, :value ${printEdn(inKeywords(event))}${time}}`
    }
  },
  'jepsen-log'() {
    const numberOf = createNumbers()
    const values = createNames()
    return (event) => {
      const { key, type, f, line, value } = event
      if (key !== undefined) throw new HistoryParseError(line, 'a Jepsen log has no keys: choose one with --key')
      const printed = type === 'info' ? ':timed-out' : isOfRegister(f) ? inNumbers(event, values) : printEdn(value)
      return `INFO  jepsen.util - ${[numberOf(event), `:${type}`, keyword(event), printed].join('\t')}`
    }
  },
  skein() {
    const json = createJsonWriter()
    return (event) => {
      const { process, type, f, key, timeMs, line } = event
      const name = /^(?:0|[1-9]\d{0,14})$/.test(process) ? process : JSON.stringify(process)
      const of = key === undefined ? '' : `,"key":${json(key, line)}`
      const printed = json(inNames(event), line)
      const time = timeMs === undefined ? '' : `,"time":${timeMs}`
      return `{"process":${name},"type":"${type}","f":${JSON.stringify(f)}${of},"value":${printed}${time}}`
    }
  },
}

/** Maps strings to unique integers. A numeric string keeps its value if that integer is free. */
function createNames(): { of(name: string): number; forget(name: string): void } {
  const numbers = new Map<string, number>()
  const taken = new Set<number>()
  let next = 0
  const draw = (name: string): number => {
    const own = /^\d{1,15}$/.test(name) ? Number(name) : undefined
    if (own !== undefined && !taken.has(own)) return own
    while (taken.has(next)) next++
    return next
  }
  return {
    of(name) {
      let number = numbers.get(name)
      if (number === undefined) {
        numbers.set(name, (number = draw(name)))
        taken.add(number)
      }
      return number
    },
    forget: (name) => void numbers.delete(name),
  }
}

/**
 * Numbers a history's client processes. Other checkers treat a process as crashed after an `info` event, so it then
 * gets a new number.
 */
function createNumbers(): (event: Event) => number {
  const names = createNames()
  return ({ process, type }) => {
    const number = names.of(process)
    if (type === 'info') names.forget(process)
    return number
  }
}

function isOfRegister(f: string): boolean {
  return f === 'read' || f === 'write' || f === 'cas'
}

/** Maps register values to integers, because Porcupine skips lines with other values. Only equality matters. */
function inNumbers({ type, f, value, line }: Event, values: ReturnType<typeof createNames>): string {
  if (f === 'read' && (type === 'invoke' || value.kind === 'nil')) return 'nil'
  const numberOf = (one: Edn): number => {
    if (one.kind !== 'nil') return values.of(printEdn(one))
    throw new HistoryParseError(line, `Porcupine knows no :${f} of nil, and no value was given that stands for it`)
  }
  return f === 'cas' && 'items' in value ? `[${value.items.map(numberOf).join(' ')}]` : String(numberOf(value))
}

function keyword({ f, line }: Event): string {
  if (/^[a-z*!_?$%&=<>+.-][\w*!?$%&=<>+.#-]*$/i.test(f)) return `:${f}`
  throw new HistoryParseError(line, `${JSON.stringify(f)} cannot be the name of an operation in EDN`)
}

/** A transaction's micro-operation starts with a keyword in EDN (`[:append x 1]`), and with a string in JSON. */
function inKeywords(event: Event): Edn {
  return stepsAs(event, (text) => ({ kind: 'keyword', text }))
}

function inNames(event: Event): Edn {
  return stepsAs(event, (text) => ({ kind: 'string', text }))
}

function stepsAs({ f, value }: Event, as: (name: string) => Edn): Edn {
  if (f !== 'txn' || !('items' in value)) return value
  const items = value.items.map((step): Edn => {
    const [what, ...rest] = 'items' in step ? step.items : []
    const name = nameOf(what)
    return name === undefined ? step : { kind: 'vector', items: [as(name), ...rest] }
  })
  return { kind: 'vector', items }
}
