/** The error for a damaged log, with file and offset. */
import { failure, type Failure } from '../../platform/base/index.ts'

export function damaged(file: string, offset: number, why: string): Failure {
  return failure(
    'log-damaged',
    `${file} at offset ${offset}: ${why}; what this server acknowledged may be lost, so it does not rejoin`,
    { file, offset },
  )
}
