/** Redirects `Date`, `performance.now`, `process.hrtime` and other time sources to the process's simulated clocks. */
import buffer from 'node:buffer'
import type { MarkOptions, MeasureOptions } from 'node:perf_hooks'
import { blaming, type Guest } from './guest.ts'
import type { Replacer } from './monkey-patch.ts'

const NS_PER_MS = 1_000_000
const NS_PER_S = 1_000_000_000n

export function replaceClocks(replacer: Replacer, inside: () => Guest | undefined): void {
  const { put, replace, value } = replacer

  // The whole class is replaced, so that `new Date()` and `instanceof Date` work as usual.
  const RealDate = globalThis.Date
  const now = (): number => {
    const guest = inside()
    return guest === undefined ? RealDate.now() : Math.floor(blaming(now, () => guest.clock('Date.now()')).wallMs())
  }
  const SimulatedDate: DateConstructor = new Proxy(RealDate, {
    get: (target, key) => (key === 'now' ? now : (Reflect.get(target, key) as unknown)),
    apply: (target) => new target(now()).toString(),
    construct: (target, args: readonly unknown[], newTarget): Date =>
      Reflect.construct(target, args.length === 0 ? [now()] : args, newTarget === SimulatedDate ? target : newTarget),
  })
  put(globalThis, 'Date', SimulatedDate)
  put(RealDate.prototype, 'constructor', SimulatedDate)
  replaceStamps(replacer)
  // Skein captures the original timers to survive fake timers. `platform/world/node/time` reads this override, so a sandboxed
  // client uses the simulated clock.
  put(globalThis, 'skein.time', clientTime(inside))

  // Patch `performance.now` as an own property, which shadows the prototype's method.
  replace(performance, 'now', (guest) => guest.clock('performance.now()').monotonicMs())
  value(performance, 'timeOrigin', (guest) => {
    const clock = guest.clock('performance.timeOrigin')
    return clock.wallMs() - clock.monotonicMs()
  })
  const mark = performance.mark.bind(performance)
  replace(performance, 'mark', (guest, [name, options]: readonly [string, MarkOptions?]) =>
    mark(name, { startTime: guest.clock('performance.mark()').monotonicMs(), ...options }),
  )
  const measure = performance.measure.bind(performance)
  replace(performance, 'measure', (guest, [name, from, to]: readonly [string, (string | MeasureOptions)?, string?]) => {
    const options =
      typeof from === 'object' ? from : { ...(from !== undefined && { start: from }), ...(to && { end: to }) }
    if (options.end !== undefined || options.duration !== undefined) return measure(name, options)
    return measure(name, { ...options, end: guest.clock('performance.measure()').monotonicMs() })
  })
  replace(process, 'uptime', (guest) => guest.clock('process.uptime()').monotonicMs() / 1_000)
  const nanoseconds = (guest: Guest): bigint =>
    BigInt(Math.floor(guest.clock('process.hrtime()').monotonicMs() * NS_PER_MS))
  replace(process.hrtime, 'bigint', nanoseconds)
  replace(process, 'hrtime', (guest, [since]: readonly (readonly [number, number])[]) => {
    const before = since === undefined ? 0n : BigInt(since[0]) * NS_PER_S + BigInt(since[1])
    const passed = nanoseconds(guest) - before
    return [Number(passed / NS_PER_S), Number(passed % NS_PER_S)]
  })
}

/** The patched globals, looked up at each use, except that `world.skip` can tell the client's timers from others. */
function clientTime(inside: () => Guest | undefined): object {
  const setClientTimeout = (callback: () => void, delayMs: number): unknown => {
    const set = (): unknown => setTimeout(callback, delayMs)
    return inside()?.inClient(set) ?? set()
  }
  return new Proxy(
    {},
    { get: (_, name): unknown => (name === 'setTimeout' ? setClientTimeout : Reflect.get(globalThis, name)) },
  )
}

/** Patches APIs that default to the current time: `Intl.DateTimeFormat`, `File` and `Event.timeStamp`. */
function replaceStamps({ replace, getter }: Replacer): void {
  const wallMs = (guest: Guest, what: string): number => Math.floor(guest.clock(what).wallMs())
  const format = Intl.DateTimeFormat.prototype
  getter(format, 'format', (guest, real) => (date?: Date | number) => {
    const formatted = real as (date: Date | number) => string
    return formatted(date ?? wallMs(guest, 'Intl.DateTimeFormat.format()'))
  })
  replace(format, 'formatToParts', (guest, [date]: readonly [(Date | number)?], { real }) =>
    real([date ?? wallMs(guest, 'Intl.DateTimeFormat.formatToParts()')]),
  )
  for (const holder of [globalThis, buffer])
    replace(
      holder,
      'File',
      (guest, args: readonly [unknown, string, { readonly lastModified?: number }?], { real }) => {
        const [parts, name, options] = args
        if (args.length < 2 || options?.lastModified !== undefined) return real()
        return real([parts, name, { ...options, lastModified: wallMs(guest, 'new File()') }])
      },
    )
  // Node.js also creates events internally, so `timeStamp` is assigned on first read instead of at construction.
  const seenAtMs = new WeakMap<object, number>()
  getter(Event.prototype, 'timeStamp', (guest, _real, event) => {
    const atMs = seenAtMs.get(event) ?? guest.clock('Event.timeStamp').monotonicMs()
    seenAtMs.set(event, atMs)
    return atMs
  })
}
