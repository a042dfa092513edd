/** Promisifies a callback-style disk operation. A failure rejects with a `SkeinError`. */
import { SkeinError, type Done } from '../../platform/base/index.ts'

export async function promisify<T>(operation: (done: Done<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    operation((result) => {
      if (result.ok) resolve(result.value)
      else reject(new SkeinError(result.error))
    })
  })
}

/** Resolves with undefined if the file or directory does not exist. */
export async function ifFound<T>(promise: Promise<T>): Promise<T | undefined> {
  return promise.catch((error: unknown) => {
    if (error instanceof SkeinError && error.code === 'not-found') return undefined
    throw error
  })
}
