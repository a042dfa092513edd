/** Validates multipart part numbers. */
import { excerpt, ok, type Result } from '../../../platform/base/index.ts'
import type { S3Request } from '../request.ts'
import { s3Error, type S3Error } from '../errors.ts'
import { parseCount } from '../scalars.ts'

export const MAX_PARTS = 10_000

export function partNumberOf({ parameters }: Pick<S3Request, 'parameters'>): Result<number, S3Error> {
  const parameter = parameters.get('partNumber') ?? ''
  const number = parseCount(parameter) ?? 0
  if (number >= 1 && number <= MAX_PARTS) return ok(number)
  return s3Error('InvalidArgument', `The part number must be from 1 to ${MAX_PARTS}, not ${excerpt(parameter)}.`)
}
