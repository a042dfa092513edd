/** `Atomics.waitAsync`, which Node.js 20 has, but the ES2023 types lack. */
type Wait = { async: false } | { async: true; value: Promise<unknown> }

export const waitAsync = (cells: Int32Array, index: number, value: number): Wait =>
  (Atomics as unknown as { readonly waitAsync: typeof waitAsync }).waitAsync(cells, index, value)
