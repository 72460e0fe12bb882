import java.util.HashMap;
import java.util.Map;
import java.util.stream.Collectors;

import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.DeserializationFormatFactory;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.utils.TypeConversions;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;

/**
 * FlinkTable ROW-TYPE OPTION=VALUE...: prints the changelog of a table of Flink SQL with these WITH options, a row on
 * each line.  Flink's own factory makes the format from its options; Topics stands in for the connector.
 */
public class FlinkTable {
	public static void main(String[] arguments) throws Exception {
		RowType row = Consumers.rowType(arguments[0]);
		Map<String, String> options = new HashMap<>();

		for (int i = 1; i < arguments.length; i++)
			options.put(arguments[i].split("=", 2)[0], arguments[i].split("=", 2)[1]);
		DeserializationSchema<RowData> format = createFormat(row, options);
		Collector<RowData> printer = new Collector<>() {
			@Override
			public void collect(RowData data) {
				System.out.println(data.getRowKind().shortString() + " " + Consumers.flinkRow(data, row).values()
					.stream().map(String::valueOf).collect(Collectors.joining(" ")));
			}

			@Override
			public void close() {
			}
		};

		try (KafkaConsumer<byte[], byte[]> consumer = Topics.consumer(options.get("properties.bootstrap.servers"))) {
			for (ConsumerRecord<byte[], byte[]> r : Topics.read(consumer, options.get("topic")))
				format.deserialize(r.value(), printer);
		}
	}

	private static DeserializationSchema<RowData> createFormat(RowType row, Map<String, String> options)
			throws Exception {
		String name = options.get("format");
		Configuration own = new Configuration();

		options.forEach((key, value) -> {
			if (key.startsWith(name + "."))
				own.setString(key.substring(name.length() + 1), value);
		});
		DeserializationSchema<RowData> format = FactoryUtil
			.discoverFactory(FlinkTable.class.getClassLoader(), DeserializationFormatFactory.class, name)
			.createDecodingFormat(null, own)
			.createRuntimeDecoder(new Planner(), TypeConversions.fromLogicalToDataType(row));

		format.open(null);
		return format;
	}

	/* What a format asks of Flink's planner */
	@SuppressWarnings("unchecked")
	private static class Planner implements DynamicTableSource.Context {
		@Override
		public <T> TypeInformation<T> createTypeInformation(DataType type) {
			return (TypeInformation<T>) TypeInformation.of(RowData.class);
		}

		@Override
		public <T> TypeInformation<T> createTypeInformation(LogicalType type) {
			return (TypeInformation<T>) TypeInformation.of(RowData.class);
		}

		@Override
		public DynamicTableSource.DataStructureConverter createDataStructureConverter(DataType type) {
			throw new UnsupportedOperationException();
		}
	}
}
