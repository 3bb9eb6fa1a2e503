import { Channel, type ChannelHello } from "./channel.js";
import { JetwayError } from "./error.js";
import type { Platform } from "./transport.js";
import { setDeadline } from "./work.js";

const PAUSE = 100; // ms between two attempts

/** Opens the connection of one streamed call, and dials again while the router restarts. */
export class Dialer {
  /** Called if a connection that the router has greeted breaks. */
  onBroken: () => void = () => {};
  readonly #platform: Platform;
  readonly #hello: ChannelHello;
  #channel: Channel | undefined;
  #failure: { readonly error: unknown } | undefined;
  #endPause: () => void = () => {};

  constructor(platform: Platform, hello: ChannelHello) {
    this.#platform = platform;
    this.#hello = hello;
  }

  /** Resolves with a new channel that has the router's HELLO. No attempt begins after `deadline`. */
  async dial(deadline: number): Promise<Channel> {
    while (this.#failure === undefined) {
      const channel = new Channel(this.#platform, this.#hello);
      this.#channel = channel;
      channel.onBroken = () => channel.router && this.onBroken();
      try {
        await channel.until(() => channel.router);
        return channel;
      } catch (error) {
        if (!channel.mayRetry || performance.now() + PAUSE >= deadline) {
          throw error;
        }
      }
      await this.#pause();
    }
    throw this.#failure.error;
  }

  /** Closes the channel, and dials no more. */
  close(error: unknown = new JetwayError("closed", "the call was closed")): void {
    this.#failure ??= { error };
    this.#channel?.close(error);
    this.#endPause();
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const stopTimer = setDeadline(performance.now() + PAUSE, resolve);
      this.#endPause = () => {
        stopTimer();
        resolve();
      };
    });
  }
}
