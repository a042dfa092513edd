/** What hot reloads need to know about the application's process. */
import { resolve } from 'node:path'

const MAX_FRAMES = 50
/** The file of a stack frame. Frames after an `await` are no callers, and do not match. */
const FRAME = /^\s*at (?!async )(?:.*? \()?(.+):\d+:\d+\)?$/gm

export const absolutePath = (path: string): string => resolve(path)

/** The stack, from the caller of `callee` outwards. */
export function stackAbove(callee: (...args: never[]) => unknown): string {
  const trace: { stack?: unknown } = {}
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = MAX_FRAMES
  Error.captureStackTrace(trace, callee)
  Error.stackTraceLimit = stackTraceLimit
  return String(trace.stack)
}

/** The files on that stack, except those of Node.js and of installed packages. */
export function callingFiles(callee: (...args: never[]) => unknown, skippedFrames: number = 0): readonly string[] {
  const files = [...stackAbove(callee).matchAll(FRAME)].slice(skippedFrames).map(([, file = '']) => file)
  return files.filter((file) => !file.startsWith('node:') && !file.includes('node_modules'))
}
