/** The error of a stream that an embedded store has ended, where a quiet end could pass for the awaited condition. */
import { failure, SkeinError } from '../base/index.ts'

export const endOfStream = (): SkeinError =>
  new SkeinError({
    ...failure('stopping', 'the stream was ended by a stop or a hot reload', { isEndOfStream: true }),
    hint: 'Respond with an error such as 503, so that the caller retries. A background loop may catch this and return.',
  })

export const isEndOfStream = (error: unknown): boolean =>
  error instanceof SkeinError && error.details['isEndOfStream'] === true
