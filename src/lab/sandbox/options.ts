/** Rejects unknown options, since a typo could make a test pass vacuously. */
import { unknownOption, type OptionNames } from '../../platform/base/index.ts'

/** Throws a `TypeError` on an unknown option. `whose` names the function that takes the options, for the message. */
export function rejectUnknownOptions<Options extends object>(
  whose: string,
  given: Options | undefined,
  known: OptionNames<Options>,
): void {
  const why = unknownOption(whose, given, Object.keys(known))
  if (why !== undefined) throw new TypeError(why)
}
