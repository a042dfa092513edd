/** Reads standard input to its end, up to a limit. */
import { concatBytes, fileText } from '../platform/base/index.ts'
import { refuse } from './exit.ts'

/** The limit on standard input: larger than any request that a server accepts. */
const MAX_INPUT_BYTES = 2 * 1024 * 1024

/** Reads all of stdin. On a terminal it first prints `what` as a prompt, so that the command does not seem to hang. */
export async function readInput(prompt: string): Promise<Uint8Array> {
  const { stdin } = process
  if (stdin.isTTY) process.stderr.write(`${prompt}; end with Ctrl-D\n`)
  const chunks: Uint8Array[] = []
  let sizeBytes = 0
  for await (const chunk of stdin as AsyncIterable<Uint8Array>) {
    sizeBytes += chunk.length
    if (sizeBytes > MAX_INPUT_BYTES) {
      refuse(
        'request-too-large',
        `standard input has more than ${MAX_INPUT_BYTES} bytes, which exceeds the request size limit`,
      )
    }
    chunks.push(chunk)
  }
  return concatBytes(chunks)
}

export async function readInputText(prompt: string): Promise<string> {
  return fileText(await readInput(prompt), 'standard input')
}
