/** Runs code that must use only its `World`. Any use of real time, randomness or I/O throws and is reported. */
import { type RealWorldTouched, strictGuest } from './guest.ts'
import { redirected } from './redirect.ts'

/** Stack frames shown per reported use of a real API, enough to identify the caller. */
const SHOWN_FRAMES = 4
const MAX_REPORTED = 5

/**
 * Runs `body` and reports its uses of real time, randomness or I/O in `problems`. `isAlone` asserts that nothing else
 * runs in this thread meanwhile.
 */
export async function guarded<T>(
  body: () => Promise<T>,
  isAlone = false,
): Promise<{ readonly result: T; readonly problems: readonly string[] }> {
  const touched: RealWorldTouched[] = []
  const guest = strictGuest((one) => void touched.push(one))
  const result = await redirected((redirect) => redirect.enter(guest, body), isAlone)
  const messages = new Set(
    touched.map(({ stack = '' }) =>
      stack
        .split('\n')
        .slice(0, 1 + SHOWN_FRAMES)
        .join('\n'),
    ),
  )
  return { result, problems: [...messages].slice(0, MAX_REPORTED).map((one) => `real-world: ${one}`) }
}
