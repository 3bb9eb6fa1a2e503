// OpenAI's client without retries: URL MODEL TOKENS. It streams and lists models until SIGTERM, and prints each outcome.
const { setTimeout: pause } = require("node:timers/promises");
const OpenAI = require("openai");

const [baseURL, model, tokens] = process.argv.slice(2);
const client = new OpenAI({ baseURL, apiKey: "none", maxRetries: 0 });
let isStopping = false;
process.on("SIGTERM", () => {
    isStopping = true;
});

async function stream() {
    const messages = [{ role: "user", content: "Hello" }];
    const chunks = await client.chat.completions.create({ model, messages, max_tokens: Number(tokens), stream: true });
    let text = "";
    for await (const chunk of chunks) text += chunk.choices[0]?.delta.content ?? "";
    return text;
}

async function list() {
    return (await client.models.list()).data.map((one) => one.id);
}

async function repeat(call) {
    while (!isStopping) {
        try {
            console.log(JSON.stringify([call.name, await call()]));
        } catch (error) {
            console.log(JSON.stringify([`failed ${call.name}`, error.message]));
        }
        await pause(50);
    }
}

for (const call of [list, ...Array(6).fill(stream)]) repeat(call);
