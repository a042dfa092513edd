/** The interface through which each offline-sync library is benchmarked. All devices run in this process. */
export interface Side {
  readonly name: string
  /** The imports that a web page needs for browser storage and sync, to measure bundle size. */
  readonly bundled: string
  /** Opens and connects an empty device. */
  open(): Promise<BenchDevice>
  /** Writes short texts that every device opened later receives. */
  fill(count: number): Promise<void>
  close(): Promise<void>
}

export interface BenchDevice {
  /** The number of texts visible on the device. */
  count(): number
  /** Bytes received so far, excluding transport framing. */
  readonly receivedBytes: number
  /** Writes while offline, then reconnects. */
  writeOffline(from: number, count: number): Promise<void>
  /** Resolves when the device has this many texts. */
  until(count: number): Promise<void>
  close(): Promise<void>
}

export const nameOf = (number: number): string => `notes/${number}`
export const textOf = (number: number): string => `The text of note ${number}, as long as a title`

/** Polls on every event-loop turn, because the libraries' change notifications differ. */
export async function untilTrue(isTrue: () => boolean): Promise<void> {
  while (!isTrue()) await new Promise((resolve) => void setImmediate(resolve))
}
