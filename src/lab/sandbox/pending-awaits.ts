/**
 * Diagnoses a hung simulation with promise hooks: a pending promise that awaits no other is where it is stuck. This is
 * slow, so it runs only on a rerun.
 */
import { readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { promiseHooks } from 'node:v8'
import { memoizeRecent } from '../../platform/base/index.ts'

type CallSite = { readonly stack: string }
/** A pending promise. `by` is the process that created it, and `awaited` where it was last awaited. */
type Made = { readonly by: string; readonly at: CallSite; awaited: CallSite | undefined }

export interface Waits {
  /** One line per pending await, the scenario's own first. */
  readonly report: () => readonly string[]
  readonly stop: () => void
}

const MAX_REPORTED = 8
/** The stack depth to capture: library and client frames may precede the user's. */
const FRAMES = 40
const MAX_CACHED_FRAMES = 1_000

/** The call site of the simulator's own await of the scenario. */
const OUTSIDE: CallSite = { stack: '' }
const MAX_CODE_LENGTH = 100

/**
 * Matches the stack frame of a promise created by `new Promise` or `Promise.withResolvers`. Every other promise waits
 * for such a promise.
 */
const MADE_BY_HAND = /^at (?:new Promise|(?:Function|Promise)\.withResolvers) \(<anonymous>\)/
/** Classifies a promise by its creation stack. The first match wins. */
const KINDS: readonly (readonly [RegExp, string])[] = [
  [/\/lab\/sandbox\/fetch\./, 'an answer to fetch()'],
  [/\/lab\/sandbox\/(?:timers|timeout|scene)\./, 'a timer'],
  [/\/src\/client\//, 'an answer of the cluster'],
  [/\bnode:events\b/, 'an event'],
  [/\bnode:internal\/(?:streams|webstreams)\b/, 'a stream'],
]
const FOLDER = dirname(fileURLToPath(import.meta.url))
const IS_BUNDLED = FOLDER.endsWith(join('dist', 'lib'))
/** The folders of Skein's own code, as it is built and as source maps name it. */
const BUILT = join(FOLDER, IS_BUNDLED ? './' : '../../')
const OWN: readonly string[] = [BUILT, BUILT.replace(/\/dist\/(?:src|lib)\/$/, '/src/')]
/** The comment with which `scripts/bundle.mjs` starts each module. */
const MODULE_HEADER = /\/\* +(src\/\S+) \*\//g

/**
 * Starts tracking pending promises. `who` returns the name of the currently running simulated process, or undefined
 * outside the simulation.
 */
export function watchWaits(who: () => string | undefined): Waits {
  const pending = new Map<object, Made>()
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = FRAMES
  const init = (promise: object, parent: object | undefined): void => {
    // A promise that `then` or `await` makes waits for its parent.
    const made = parent === undefined ? undefined : pending.get(parent)
    if (parent !== undefined && made === undefined) return
    const by = who()
    if (made !== undefined) made.awaited = by === undefined ? OUTSIDE : placeOf(init)
    else if (by !== undefined) pending.set(promise, { by, at: placeOf(init), awaited: undefined })
  }
  const stopWatching = promiseHooks.createHook({ init, settled: (promise: object) => void pending.delete(promise) })
  return {
    report() {
      const sourceOf = memoizeRecent(MAX_CACHED_FRAMES, unbundled)
      const found = [...pending.values()]
        .map((made) => sentenceOf(made, sourceOf))
        .filter((sentence) => sentence !== undefined)
      const sentences = [...new Set(found)].sort((a, b) => rank(a) - rank(b))
      const more = sentences.length - MAX_REPORTED
      return more > 0 ? [...sentences.slice(0, MAX_REPORTED), `and ${more} more`] : sentences
    },
    stop() {
      stopWatching()
      Error.stackTraceLimit = stackTraceLimit
    },
  }
}

const rank = (sentence: string): number => (sentence.startsWith('scenario ') ? 0 : 1)

function placeOf(from: (...args: never[]) => unknown): CallSite {
  const place = { stack: '' }
  Error.captureStackTrace(place, from)
  return place
}

/**
 * Describes what a pending promise waits for, and where. Undefined if it is not awaited, or itself awaits another
 * promise.
 */
function sentenceOf({ by, at, awaited }: Made, sourceOf: (frame: string) => string): string | undefined {
  const frames = framesOf(at)
  if (awaited === undefined || !MADE_BY_HAND.test(frames[0] ?? '')) return undefined
  const users = usersFrame(framesOf(awaited)) ?? usersFrame(frames)
  if (users === undefined) return undefined
  const first = frames.findIndex(isForeign)
  const between = frames
    .slice(0, first < 0 ? frames.length : first)
    .map(sourceOf)
    .join('\n')
  const kind = KINDS.find(([pattern]) => pattern.test(between))?.[1] ?? 'a promise'
  return `${by} waits for ${kind} at ${lineIn(users)}`
}

function framesOf({ stack }: CallSite): readonly string[] {
  const frames = stack.split('\n').slice(1)
  return frames.map((frame) => frame.trim()).filter((frame) => !frame.includes('node:internal/promise_hooks'))
}

/** Returns the first stack frame in the user's own code, or else the first in a library. */
function usersFrame(frames: readonly string[]): string | undefined {
  const foreign = frames.filter(isForeign)
  return foreign.find((frame) => !frame.includes('/node_modules/')) ?? foreign[0]
}

/** Returns whether a stack frame belongs neither to Node.js nor to Skein. */
function isForeign(frame: string): boolean {
  if (!/:\d+:\d+\)?$/.test(frame) || frame.includes('node:')) return false
  return !OWN.some((folder) => frame.includes(folder)) || /\.test\.[jt]s/.test(frame)
}

function positionOf(frame: string): { file: string; line: number; column: number } | undefined {
  const [, url, line, column] = /((?:file:\/\/)?\/[^()]*?):(\d+):(\d+)\)?$/.exec(frame) ?? []
  if (url === undefined) return undefined
  const file = url.startsWith('file:') ? fileURLToPath(url.replace(/[?#].*/, '')) : url
  return { file, line: Number(line), column: Number(column) }
}

/** Replaces a frame in one of Skein's bundles by the path of its module. */
function unbundled(frame: string): string {
  const position = positionOf(frame)
  if (!IS_BUNDLED || position === undefined || dirname(position.file) !== FOLDER) return frame
  const lines = readFileSync(position.file, 'utf8').split('\n', position.line)
  const before = [...lines.slice(0, -1), lines.at(-1)?.slice(0, position.column)].join('\n')
  const path = [...before.matchAll(MODULE_HEADER)].at(-1)?.[1]
  return path === undefined ? frame : `/${path}`
}

/** Formats a stack frame as `file:line`, plus that line's source code if the file can be read. */
function lineIn(frame: string): string {
  const position = positionOf(frame)
  if (position === undefined) return frame.replace(/^at /, '')
  const { file, line } = position
  const place = `${relative(process.cwd(), file)}:${line}`
  try {
    const code = (readFileSync(file, 'utf8').split('\n')[line - 1] ?? '').trim().slice(0, MAX_CODE_LENGTH)
    return code === '' ? place : `${place}: ${code}`
  } catch {
    return place
  }
}
